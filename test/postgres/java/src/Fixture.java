import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fenceline.Fenceline;
import dev.fenceline.FencelineException;
import dev.fenceline.LockLostException;
import dev.fenceline.LockRequest;
import java.net.Proxy;
import java.net.URI;
import java.sql.SQLException;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.function.Executable;
import org.springframework.core.NestedExceptionUtils;

/** Gives each test its own key, and injects faults through suite.ts. */
abstract class Fixture {
  static final Fenceline FENCELINE = Fenceline.fromEnvironment();

  final String key = UUID.randomUUID().toString();
  final LockRequest request = FENCELINE.lock("shop/stock", key);

  /** The holder is not notified, so only the guard can stop it. */
  void expireLease() {
    control("/expire/stock/" + key);
  }

  /** While the calling job is paused, a successor in the same process and pool writes "new". */
  void takeOver(Route route) {
    expireLease();
    onAnotherThread(() -> {
      try (var successor = request.acquire()) {
        successor.run(() -> route.stock.add(key, "new"));
      }
    });
  }

  void assertItems(Route route, String... items) {
    assertEquals(List.of(items), route.stock.list(key));
  }

  static void control(String path) {
    var url = URI.create(System.getenv("CONTROL_URL") + path);
    assertDoesNotThrow(() -> url.toURL().openConnection(Proxy.NO_PROXY).getInputStream().close());
  }

  static void onAnotherThread(Runnable work) {
    CompletableFuture.runAsync(work, task -> new Thread(task).start()).join();
  }

  static void await(Callable<Boolean> condition) {
    assertDoesNotThrow(() -> {
      while (!condition.call()) {
        Thread.sleep(50);
      }
    });
  }

  static void assertStale(Executable work) {
    assertEquals("stale_fencing_token", assertThrows(LockLostException.class, work).reason());
  }

  static void assertNoToken(Executable work) {
    var cause = NestedExceptionUtils.getMostSpecificCause(assertThrows(Exception.class, work));
    assertEquals("FNC02", assertInstanceOf(SQLException.class, cause).getSQLState());
  }

  static void assertCode(String code, Executable work) {
    assertEquals(code, assertThrows(FencelineException.class, work).code());
  }
}
