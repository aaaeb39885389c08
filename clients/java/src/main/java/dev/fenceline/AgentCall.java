package dev.fenceline;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.System.Logger.Level;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.Map;

/**
 * One request to the agent, on its own connection.
 *
 * <p>The connection is the lock, so it must close on an interrupt, time out between lines, and never be pooled or
 * proxied. Neither HTTP client of the JDK does all of that. HTTP/1.0 keeps the response free of chunk framing.
 */
final class AgentCall implements AutoCloseable {
  private static final int CONNECT_TIMEOUT_MS = 20_000;

  private final String operation;
  private final Socket socket;
  private BufferedReader response;

  AgentCall(String operation) {
    this.operation = operation;
    try {
      socket = SocketChannel.open().socket();
    } catch (IOException error) {
      throw failure(error);
    }
  }

  /** Logs progress lines, and returns the next line or throws its problem. A zero timeout means no limit. */
  Map<?, ?> post(URI url, Map<String, ?> body, Duration timeout) throws IOException {
    var json = JsonWriter.write(body);
    var request = String.join("\r\n",
        "POST " + url.getRawPath() + " HTTP/1.0",
        "Host: " + url.getRawAuthority(),
        "Fenceline-Client: java",
        "Fenceline-Progress: true",
        "Content-Type: application/json",
        "Content-Length: " + json.getBytes(UTF_8).length,
        "",
        json);
    socket.connect(new InetSocketAddress(url.getHost(), url.getPort()), CONNECT_TIMEOUT_MS);
    setTimeout(timeout);
    socket.getOutputStream().write(request.getBytes(UTF_8));
    response = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
    var status = readLine();
    var header = status;
    while (!header.isEmpty()) {
      header = readLine();
    }
    var first = readObject();
    while ("waiting".equals(first.get("state"))) {
      System.getLogger("dev.fenceline").log(Level.WARNING, String.valueOf(first.get("message")));
      first = readObject();
    }
    if (status.matches("HTTP/\\S+ 200\\b.*") && !first.containsKey("code")) {
      return first;
    }
    var code = String.valueOf(first.get("code"));
    throw new FencelineException(code, "cannot " + operation + " (" + code + "): " + first.get("detail"), null);
  }

  void setTimeout(Duration timeout) throws IOException {
    socket.setSoTimeout((int) Math.min(Math.max(timeout.toMillis(), 0), Integer.MAX_VALUE));
  }

  Map<?, ?> readObject() throws IOException {
    return JsonReader.readObject(readLine());
  }

  FencelineException failure(IOException cause) {
    if (Thread.currentThread().isInterrupted()) {
      return new FencelineException("interrupted", "cannot " + operation + ": the thread was interrupted", cause);
    }
    var message = "cannot " + operation + " (" + cause + "): check that the agent runs at FENCELINE_LOCKS_URL";
    return new FencelineException("unreachable", message, cause);
  }

  @Override
  public void close() {
    try {
      socket.close();
    } catch (IOException error) {
      System.getLogger("dev.fenceline").log(Level.WARNING, "cannot close the connection to the agent", error);
    }
  }

  private String readLine() throws IOException {
    var line = response.readLine();
    if (line == null) {
      throw new EOFException("the agent closed the connection");
    }
    return line;
  }
}
