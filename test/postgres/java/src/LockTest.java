import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fenceline.Fenceline;
import dev.fenceline.Lock;
import dev.fenceline.LockLostException;
import java.io.IOException;
import java.math.BigDecimal;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.dao.DataAccessException;

class LockTest extends Fixture {
  @Test
  void isUnusableAfterRelease() {
    var lock = request.acquire();
    var view = lock.fence(Route.DIRECT.pool);
    lock.close();
    lock.close();
    assertFalse(lock.isHeld());
    List<Executable> uses = List.of(lock::check, lock::grants, lock::gatewayUrl, lock::task, lock::openScope,
        view::getConnection, () -> lock.extend(Duration.ofMinutes(1)));
    uses.forEach(use -> assertEquals("released", assertThrows(LockLostException.class, use).reason()));
  }

  @Test
  void keepsAnyKeyAsText() {
    var text = "Zoë's \"key\" \\ \r\n\u0001 ?; 🔑";
    try (var lock = FENCELINE.lock("shop/stock", text).acquire()) {
      assertEquals(Optional.of(text), lock.grants().get(0).key());
      assertEquals(1, lock.call(() -> Route.DIRECT.stock.add(text, "a")));
    }
  }

  @Test
  void rejectsInvalidInput() {
    assertCode("invalid_request", FENCELINE.lock("Not a name")::tryAcquire);
    assertCode("invalid_request", FENCELINE.lock("shop/stock", "\ud800")::tryAcquire);
    assertCode("invalid_request", request.maxWait(Duration.ofDays(-1))::acquire);
    assertThrows(IllegalArgumentException.class, () -> new Fenceline("127.0.0.1/v1/locks"));
  }

  @Test
  void stopsWaitingAndStillReleasesWhenInterrupted() {
    var lock = request.acquire();
    assertCode("busy", request.maxWait(Duration.ofMillis(50))::acquire);
    CompletableFuture.delayedExecutor(200, TimeUnit.MILLISECONDS).execute(Thread.currentThread()::interrupt);
    assertCode("interrupted", request::acquire);
    lock.close();
    assertTrue(Thread.interrupted());
    request.acquire().close();
  }

  @Test
  void logsTheMissingTableThatItWaitsFor() throws SQLException {
    var messages = new CopyOnWriteArrayList<String>();
    var logger = Logger.getLogger("dev.fenceline");
    logger.setFilter(entry -> messages.add(entry.getMessage()));
    var url = "jdbc:postgresql://127.0.0.1:" + System.getenv("DIRECT_PORT") + "/postgres?user=postgres";
    try (var admin = DriverManager.getConnection(url)) {
      var granted = CompletableFuture.supplyAsync(FENCELINE.lock("shop/late")::acquire);
      await(() -> messages.toString().contains("\"late\" does not exist"));
      admin.createStatement().execute("create table late (id int)");
      granted.join().close();
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void resumesTaskFromCheckpointAndSkipsItOnceDone() {
    var task = request.task(key, 3, Duration.ZERO, Duration.ofHours(1)).maxWait(Duration.ofMinutes(1));
    var progress = Map.of("row", new BigDecimal(Long.MAX_VALUE), "seen", Arrays.asList("a\"\n", true, null, Map.of()));
    try (var lock = task.acquire()) {
      assertTrue(lock.task().name().startsWith("shop/"));
      assertEquals(Optional.empty(), lock.task().checkpoint(Map.class));
      assertThrows(IllegalArgumentException.class, () -> lock.task().saveCheckpoint(Double.NaN));
      lock.task().saveCheckpoint(progress);
      lock.task().fail("Declined");
    }
    try (var lock = task.acquire()) {
      assertEquals(Optional.of(progress), lock.task().checkpoint(Map.class));
      lock.task().complete();
    }
    assertCode("already_done", request.task(key)::acquire);
    assertTrue(task.tryAcquire().isEmpty());
  }

  @Test
  void callsGatewayAndWritesUnderOneRequest() throws IOException {
    try (var lock = request.and("shop/payments").acquire()) {
      var call = URI.create(lock.gatewayUrl() + "/charges").toURL().openConnection(Proxy.NO_PROXY);
      assertEquals("charges", new String(call.getInputStream().readAllBytes(), StandardCharsets.UTF_8));
      assertEquals(1, lock.call(() -> Route.DIRECT.stock.add(key, "paid")));
    }
  }

  @Test
  void skipsUnguardedLockUnlessItIsTheOnlyOne() {
    try (var lock = request.and("shop/unguarded").acquire()) {
      assertEquals(1, lock.call(() -> Route.DIRECT.stock.add(key, "a")));
    }
    try (var lock = FENCELINE.lock("shop/unguarded").acquire()) {
      var error = assertThrows(DataAccessException.class, () -> lock.run(() -> Route.DIRECT.stock.add(key, "b")));
      assertEquals("FNC03", ((SQLException) error.getCause()).getSQLState());
    }
  }

  @Test
  void childProcessNeitherReleasesNorKeepsLock() throws Exception {
    // The class path also shows that the core needs neither Spring nor ShedLock.
    var jar = Path.of(Lock.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    var parent = new ProcessBuilder("java", "-cp", jar + ":target/test-classes", "ForkingWorker", key).start();
    var child = ProcessHandle.of(Long.parseLong(parent.inputReader().readLine())).orElseThrow();
    try {
      assertTrue(request.tryAcquire().isEmpty());
      parent.destroyForcibly();
      request.acquire().close();
      assertTrue(child.isAlive());
    } finally {
      parent.destroyForcibly();
      child.destroyForcibly();
    }
  }
}
