import type { Access } from "./config.ts";
import type { KubeErrorCode } from "./errors.ts";
import { messageOf } from "../core/message.ts";

/** OpenSSL and Node error codes for a certificate from an untrusted issuer. */
const untrusted = [
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "CERT_SIGNATURE_FAILURE",
  "CERT_UNTRUSTED",
  "INVALID_CA",
];

const findErrorCode = (error: unknown): string => {
  if (!(error instanceof Error)) return "";
  if ("code" in error && typeof error.code === "string") return error.code;
  if (error instanceof AggregateError) return findErrorCode(error.errors[0]);
  return findErrorCode(error.cause);
};

/** Error codes for a non-TLS response to a handshake. */
const noTls = ["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG", "EPROTO"];

/** Maps a connection error to a code and a message that names the setting to check. */
export const explain = (
  error: unknown,
  { server, names }: Access,
): { code: KubeErrorCode; message: string } => {
  const code = findErrorCode(error);
  const detail = messageOf(error);
  const because = (code: KubeErrorCode, why: string) => ({
    code,
    message: `API server ${server.origin}${why}`,
  });
  if (untrusted.includes(code))
    return because(
      "bad_config",
      ` presented a certificate that is not signed by the trusted CA (${detail}): check ${names.ca}`,
    );
  if (noTls.includes(code))
    return because(
      "bad_config",
      ` does not speak TLS, perhaps plain HTTP: check scheme and port in ${names.server}`,
    );
  if (code.startsWith("ERR_SSL_") && code.includes("ALERT"))
    return because("unauthorized", ` rejected the TLS handshake (${detail}): check ${names.certificate}`);
  if (error instanceof Error && error.name === "HTTPParserError")
    return because(
      "bad_answer",
      ` returned an invalid HTTP response (${detail}): check the port in ${names.server}`,
    );
  switch (code) {
    case "CERT_HAS_EXPIRED":
    case "CERT_NOT_YET_VALID":
      return because(
        "bad_config",
        ` presented a certificate that has expired or is not yet valid (${detail}): renew the server's certificate, or set the clock; ${names.server}`,
      );
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return because(
        "bad_config",
        ` presented a certificate for another name (${detail}): check ${names.server}, or set ${names.serverName}`,
      );
    case "ECONNREFUSED":
      return because(
        "unreachable",
        `: connection refused (ECONNREFUSED): check that it is running, and check ${names.server}`,
      );
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return because("unreachable", `: the name ${server.hostname} does not resolve: check ${names.server}`);
    case "UND_ERR_CONNECT_TIMEOUT":
      return because("unreachable", `: connection timed out: check the network and ${names.server}`);
    default:
      return because("unreachable", `: ${detail}`);
  }
};
