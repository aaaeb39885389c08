/**
 * Parses a libpq connection string: a URI or `key=value` pairs. The driver's pg-connection-string is unsuitable: it
 * decodes `+` as a space, supports neither multiple hosts nor pairs, and opens files named in the string.
 */

/** Keyed by libpq keyword. */
export type Settings = ReadonlyMap<string, string>;

export type ParsedSettings = { ok: true; settings: Settings } | { ok: false; message: string };

const parseError = (message: string): ParsedSettings => ({ ok: false, message });

/** Includes JDBC's prefix and SQLAlchemy's driver suffix. */
const schemePattern = String.raw`(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?://`;
const scheme = new RegExp(`^${schemePattern}`, "i");
const uriLine = new RegExp(String.raw`^(?:(?:export\s+)?([\w.]+)\s*=\s*)?(["']?${schemePattern}.*)$`, "i");

const unquote = (text: string): string | undefined => /^(["'])([^]*?)\1\s*(?:#.*)?$/.exec(text)?.[2];

/** Extracts connection strings from a file that may be in `.env` format. `DATABASE_URL` takes precedence over other names. */
const extractConnectionStrings = (text: string): string[] => {
  const lines = text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => !line.startsWith("#"));
  const uris = lines.map((line) => uriLine.exec(line)).filter((match) => match !== null);
  if (uris.length === 0) {
    const pairs = lines.join("\n").trim();
    // An empty string would select libpq's default database, which a commented-out URL must not.
    return [pairs === "" ? text.trim() : (unquote(pairs) ?? pairs)];
  }
  const preferred = uris.filter(([, name]) => name === "DATABASE_URL");
  return (preferred.length > 0 ? preferred : uris).map(
    ([, , value = ""]) => unquote(value) ?? value.replace(/\s+#[^@]*$/, ""),
  );
};

/** Translates the spellings of JDBC and asyncpg into libpq's. */
const translate = (settings: Map<string, string>): void => {
  const ssl = settings.get("ssl") ?? "";
  const modes = new Map([
    ["true", "verify-full"],
    ["false", "disable"],
  ]);
  const mode = /^(disable|allow|prefer|require|verify-ca|verify-full)$/.test(ssl) ? ssl : modes.get(ssl);
  if (mode !== undefined) {
    settings.delete("ssl");
    if (!settings.has("sslmode")) settings.set("sslmode", mode);
  }
  for (const [alias, name] of Object.entries(jdbcNames)) {
    const value = settings.get(alias);
    if (value === undefined) continue;
    settings.delete(alias);
    settings.set(name, value);
  }
};

const jdbcNames = {
  ApplicationName: "application_name",
  channelBinding: "channel_binding",
  connectTimeout: "connect_timeout",
  currentSchema: "schema",
  gssEncMode: "gssencmode",
  targetServerType: "target_session_attrs",
};

export const parseConninfo = (text: string): ParsedSettings => {
  if (/[\0\uFFFD]/.test(text)) return parseError("invalid encoding: save the file as UTF-8");
  const [bare = "", ...more] = extractConnectionStrings(text);
  if (more.length > 0) return parseError("found several URLs: keep only one");
  if (/^(?:export\s+)?[A-Z_][A-Z\d_]*\s*=/.test(bare))
    return parseError("no environment variable in it holds a postgres:// URL: set DATABASE_URL");
  if (!scheme.test(bare))
    return /^(?:[\w+:.-]*:\/\/|postgres(?:ql)?:)/i.test(bare)
      ? parseError("it must begin with postgres://")
      : parsePairs(bare);
  if (/\$\{\w+\}|\[YOUR-PASSWORD\]/.test(bare))
    return parseError("it contains a placeholder: replace it with the value");
  try {
    return parseUri(bare.replace(scheme, ""), /^jdbc:/i.test(bare));
  } catch {
    // Thrown by decodeURIComponent.
    return parseError("invalid percent-encoding: write a literal % as %25");
  }
};

/** `user:password@host:port,host:port/database?key=value&key=value` */
const parseUri = (uri: string, isJdbc: boolean): ParsedSettings => {
  const settings = new Map<string, string>();
  const set = (key: string, value: string): void => {
    if (value !== "") settings.set(key, decodeURIComponent(value));
  };
  let rest = uri;
  const [authority = ""] = uri.split("/", 1);
  if (authority.includes("@")) {
    // The first @ normally ends the credentials. A host cannot contain @, so another one indicates an unencoded
    // password.
    const [, login = "", after = ""] = /^([^@]*(?:@[^@/?]*(?=@))*)@([^]*)$/.exec(uri) ?? [];
    const [user = ""] = login.split(":", 1);
    set("user", user);
    set("password", login.slice(user.length + 1));
    rest = after;
  }
  const [, places = "", database = "", query = ""] = /^([^/?]*)(?:\/([^?]*))?(?:\?([^]*))?$/.exec(rest) ?? [];
  const hosts = places.split(",").map((place) => /^(?:\[([^\]]+)\]|([^:[\]]*))(?::([^:]*))?$/.exec(place));
  if (hosts.includes(null)) return parseError("invalid host: write an IPv6 address as [::1]");
  set("host", hosts.map((host) => host?.[1] ?? host?.[2] ?? "").join(","));
  set("port", hosts.map((host) => host?.[3] ?? "").join(","));
  set("dbname", database);
  for (const pair of query.split("&").filter((pair) => pair !== "")) {
    const [key = "", value, ...more] = pair.split("=");
    if (value === undefined || (more.length > 0 && !isJdbc))
      return parseError("a parameter must be written as key=value");
    const name = decodeURIComponent(key);
    // JDBC decodes values as form data.
    if (isJdbc) settings.set(name, decodeURIComponent([value, ...more].join("=").replaceAll("+", " ")));
    // libpq reads this more leniently than JDBC does.
    else if (name === "ssl" && value === "true") settings.set("sslmode", "require");
    else settings.set(name, decodeURIComponent(value));
  }
  translate(settings);
  return { ok: true, settings };
};

/** `key = value key='quoted \' value'` */
const parsePairs = (text: string): ParsedSettings => {
  const settings = new Map<string, string>();
  const pair =
    /\s*([^\s=]+)\s*=\s*(?:'((?:[^'\\]|\\[^])*)'|((?:[^\s'\\]|\\[^])(?:[^\s\\]|\\[^])*)?)(?=\s|$)/y;
  while (pair.lastIndex < text.length) {
    const [, key, quoted, plain = ""] = pair.exec(text) ?? [];
    if (key === undefined)
      return parseError("invalid syntax: use postgres://user:password@host:5432/database");
    settings.set(key, (quoted ?? plain).replaceAll(/\\([^])/g, "$1"));
  }
  return { ok: true, settings };
};
