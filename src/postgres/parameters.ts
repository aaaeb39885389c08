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
const ignored: Parameter = {};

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
  application_name: ignored,
  fallback_application_name: ignored,
  client_encoding: ignored,
  keepalives: ignored,
  keepalives_idle: ignored,
  keepalives_interval: ignored,
  keepalives_count: ignored,
  tcp_user_timeout: ignored,
  load_balance_hosts: ignored,
  sslnegotiation: ignored,
  sslcompression: ignored,
  sslsni: ignored,
  krbsrvname: ignored,
  gsslib: ignored,
  gssdelegation: ignored,
  gssencmode: { env: "PGGSSENCMODE", only: ["disable", "prefer"] },
  pgbouncer: ignored,
  connection_limit: ignored,
  pool_timeout: ignored,
  socket_timeout: ignored,
  statement_cache_size: ignored,
  uselibpqcompat: ignored,
  schema: ignored,
  supa: ignored,
  workaround: ignored,
  pool_mode: ignored,
  prepared_statement_cache_size: ignored,
  async_fallback: ignored,
  prepareThreshold: ignored,
  preferQueryMode: ignored,
  reWriteBatchedInserts: ignored,
  stringtype: ignored,
  loginTimeout: ignored,
  socketTimeout: ignored,
  tcpKeepAlive: ignored,
  defaultRowFetchSize: ignored,
  loadBalanceHosts: ignored,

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
export const validateSettings = (settings: Settings, isTenant: boolean): string | undefined => {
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
