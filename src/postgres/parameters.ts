/** Connection string parameters: which are supported, in which context, and which are rejected. */
import type { Settings } from "./conninfo.ts";

interface Parameter {
  /** The equivalent environment variable for the CLI. */
  env?: string;
  /** CLI only, because it refers to local files or changes how the session runs. */
  local?: true;
  /** Supported values. If omitted, any value is accepted. */
  only?: readonly string[];
  /** The fix to suggest for an unsupported value. */
  instead?: string;
}

/** Accepted and ignored, because it does not affect Fenceline. */
const unneeded: Parameter = {};

/** libpq keywords, plus parameters that Prisma, node-postgres, JDBC, SQLAlchemy and poolers add to URLs. */
export const parameters: Readonly<Record<string, Parameter>> = {
  host: { env: "PGHOST" },
  port: { env: "PGPORT" },
  dbname: { env: "PGDATABASE" },
  user: { env: "PGUSER" },
  password: { env: "PGPASSWORD" },
  sslmode: { env: "PGSSLMODE" },
  channel_binding: { env: "PGCHANNELBINDING", only: ["disable", "prefer", "require"] },
  target_session_attrs: {
    env: "PGTARGETSESSIONATTRS",
    only: ["any", "read-write", "primary"],
    instead: "Fenceline writes, so it needs the primary",
  },

  service: { env: "PGSERVICE", local: true },
  passfile: { env: "PGPASSFILE", local: true },
  sslrootcert: { env: "PGSSLROOTCERT", local: true },
  sslcert: { env: "PGSSLCERT", local: true },
  sslkey: { env: "PGSSLKEY", local: true },
  options: { env: "PGOPTIONS", local: true },

  connect_timeout: { env: "PGCONNECT_TIMEOUT" },
  application_name: unneeded,
  fallback_application_name: unneeded,
  client_encoding: unneeded,
  keepalives: unneeded,
  keepalives_idle: unneeded,
  keepalives_interval: unneeded,
  keepalives_count: unneeded,
  tcp_user_timeout: unneeded,
  load_balance_hosts: unneeded,
  sslnegotiation: unneeded,
  sslcompression: unneeded,
  sslsni: unneeded,
  krbsrvname: unneeded,
  gsslib: unneeded,
  gssdelegation: unneeded,
  gssencmode: { env: "PGGSSENCMODE", only: ["disable", "prefer"] },
  pgbouncer: unneeded,
  connection_limit: unneeded,
  pool_timeout: unneeded,
  socket_timeout: unneeded,
  statement_cache_size: unneeded,
  uselibpqcompat: unneeded,
  schema: unneeded,
  supa: unneeded,
  workaround: unneeded,
  pool_mode: unneeded,
  prepared_statement_cache_size: unneeded,
  async_fallback: unneeded,
  prepareThreshold: unneeded,
  preferQueryMode: unneeded,
  reWriteBatchedInserts: unneeded,
  stringtype: unneeded,
  loginTimeout: unneeded,
  socketTimeout: unneeded,
  tcpKeepAlive: unneeded,
  defaultRowFetchSize: unneeded,
  loadBalanceHosts: unneeded,

  hostaddr: { env: "PGHOSTADDR", only: [], instead: "write the address as host" },
  require_auth: { env: "PGREQUIREAUTH", only: [] },
  requirepeer: { env: "PGREQUIREPEER", only: [] },
  requiressl: { env: "PGREQUIRESSL", only: [], instead: "write sslmode=require" },
  replication: { only: ["false", "off", "no", "0"] },
  sslcertmode: { env: "PGSSLCERTMODE", only: ["disable", "allow"] },
  sslcrl: { env: "PGSSLCRL", only: [] },
  sslcrldir: { env: "PGSSLCRLDIR", only: [] },
  sslpassword: { only: [], instead: "use a key without a passphrase" },
  ssl_min_protocol_version: { env: "PGSSLMINPROTOCOLVERSION", only: ["TLSv1", "TLSv1.1", "TLSv1.2"] },
  ssl_max_protocol_version: { env: "PGSSLMAXPROTOCOLVERSION", only: ["TLSv1.3"] },
  ssl: { only: [], instead: "write sslmode=require, or sslmode=disable" },
  sslaccept: { only: [], instead: "write sslmode=verify-full for strict, sslmode=require for anything else" },
};

/** An unescaped password spills into the settings after it, or into a query that then contains the `@`. */
const canQuote = (name: string, settings: Settings): boolean => {
  const names = [...settings.keys()];
  return (
    /^\w{1,40}$/.test(name) &&
    names[names.indexOf(name) - 1] !== "password" &&
    settings.has("host") &&
    ![...settings].slice(names.indexOf(name)).join().includes("@")
  );
};

/** Explains why settings cannot be used. Never quotes a value. */
export const refusalOf = (settings: Settings, isTenant: boolean): string | undefined => {
  for (const [name, value] of settings) {
    const parameter = Object.hasOwn(parameters, name) ? parameters[name] : undefined;
    if (parameter === undefined)
      return `unknown parameter${canQuote(name, settings) ? ` ${name}` : ""}: correct or remove it`;
    const { env, local, only, instead = "remove it" } = parameter;
    if (isTenant && local) return `${name} is for the command line only: remove it`;
    if (only === undefined || only.includes(value) || value === "") continue;
    const shown = isTenant || env === undefined ? name : `${name} (${env})`;
    return only.length === 0
      ? `${shown} is not supported: ${instead}`
      : `${shown} must be ${only.join(" or ")}: ${instead}`;
  }
  return undefined;
};
