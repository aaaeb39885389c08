package dev.fenceline;

import java.net.URI;
import java.util.Map;
import java.util.Optional;

/**
 * The fencing token of one resource or key.
 *
 * @param resource {@code namespace/name}
 * @param guarantee {@code Fenced}, {@code Transactional}, {@code Idempotent} or {@code Advisory}
 * @param gatewayUrl the base URL for a provider SDK, if the resource's boundary is a gateway
 */
public record Grant(String resource, Optional<String> key, long token, String guarantee, Optional<URI> gatewayUrl) {
  static Grant from(Map<?, ?> json) {
    return new Grant(
        (String) json.get("resource"),
        Optional.ofNullable((String) json.get("key")),
        Long.parseLong((String) json.get("token")),
        (String) json.get("guarantee"),
        Optional.ofNullable((String) json.get("gatewayUrl")).map(URI::create));
  }

  /** Omits the gateway's URL, which contains a secret. */
  @Override
  public String toString() {
    return resource + key.map(text -> " key " + JsonWriter.write(text)).orElse("") + " token " + token;
  }
}
