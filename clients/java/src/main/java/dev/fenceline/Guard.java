package dev.fenceline;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Presents tokens to the PostgreSQL guard, and recognizes the errors that mean a loss. */
final class Guard {
  private static final Map<String, String> LOSS_REASONS =
      Map.of("FNC01", "stale_fencing_token", "FNC04", "token_never_issued");
  private static final String UNKNOWN_RESOURCE = "FNC03";
  private static final String CLOSED = "FNC07";
  private static final String INSUFFICIENT_PRIVILEGE = "42501";
  private static final Duration MAX_REOPEN_WAIT = Duration.ofSeconds(60);
  private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);
  private static final Set<String> WARNINGS = ConcurrentHashMap.newKeySet();

  private Guard() {}

  /** Presents the tokens at the start of a transaction, and waits for a closed guard. A rejection ends its lock. */
  static void enter(Connection connection, List<Lock> locks) throws SQLException {
    var start = System.nanoTime();
    while (true) {
      try {
        enterOnce(connection, locks);
        return;
      } catch (SQLException error) {
        if (!CLOSED.equals(error.getSQLState())) {
          throw error;
        }
        if (System.nanoTime() - start > MAX_REOPEN_WAIT.toNanos()) {
          throw new FencelineException(
              "boundary_closed", "the guard is closed after a database restart or restore: run `fenceline why`", error);
        }
        pause();
        // Only now, so that a caller that catches a failed wait cannot commit the rest of its transaction.
        connection.rollback();
      }
    }
  }

  private static void pause() {
    try {
      Thread.sleep(POLL_INTERVAL.toMillis());
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
      throw new FencelineException("interrupted", "interrupted while waiting for the guard to reopen", error);
    }
  }

  private static void enterOnce(Connection connection, List<Lock> locks) throws SQLException {
    var entries = new ArrayList<Map.Entry<Lock, Grant>>();
    locks.forEach(lock -> lock.grants().forEach(grant -> entries.add(Map.entry(lock, grant))));
    // Behind a 0.1.0 coordinator, every grant has a gateway URL.
    if (entries.stream().anyMatch(entry -> entry.getValue().gatewayUrl().isEmpty())) {
      entries.removeIf(entry -> entry.getValue().gatewayUrl().isPresent());
    }
    var next = 0;
    while (next < entries.size()) {
      try {
        enterGrant(connection, entries.get(next).getValue());
        next++;
      } catch (SQLException error) {
        throwIfRejected(entries.get(next).getKey(), error);
        if (!UNKNOWN_RESOURCE.equals(error.getSQLState()) || entries.size() == 1) {
          throw error;
        }
        // This resource's boundary is elsewhere, so no table here needs its token.
        entries.remove(next);
        connection.rollback();
        next = 0;
      }
    }
  }

  /**
   * Throws unless the open transaction has the tokens. Without {@code hasEntered}, one that has written nothing also
   * passes.
   */
  static void requireFenced(Connection connection, boolean hasEntered) throws SQLException {
    var sql = "select current_setting('fenceline.entered', true), pg_current_xact_id_if_assigned()";
    try (var statement = connection.prepareStatement(sql); var row = statement.executeQuery()) {
      row.next();
      if (!"on".equals(row.getString(1)) && (hasEntered || row.getString(2) != null)) {
        throw new FencelineException("unfenced_transaction", "cannot commit a transaction without its tokens: "
            + "end transactions with commit() or rollback() instead of SQL, unwrap the connection in each one, "
            + "and do not write on a read-only connection", null);
      }
    }
  }

  static void throwIfRejected(Lock lock, SQLException error) {
    var reason = LOSS_REASONS.get(sqlState(error));
    if (reason != null) {
      lock.end(reason);
      lock.throwIfEnded(error);
    }
  }

  static boolean isDisconnect(SQLException error) {
    return sqlState(error).matches("08...|57P0[12]");
  }

  /**
   * A takeover and a database restart terminate a session with the same error, so this presents the tokens on another
   * connection. A successor's grant is already waiting in the database, so the probe queues behind it.
   */
  static void probe(SqlCall<Connection> pool, List<Lock> locks, SQLException disconnect) {
    if (locks.stream().anyMatch(Lock::hasEnded)) {
      return;
    }
    try (var connection = pool.call()) {
      enterAndRollBack(connection, locks);
    } catch (SQLException | LockLostException error) {
      disconnect.addSuppressed(error);
    }
  }

  private static void enterAndRollBack(Connection connection, List<Lock> locks) throws SQLException {
    var wasAutoCommit = connection.getAutoCommit();
    connection.setAutoCommit(false);
    try {
      enterOnce(connection, locks);
    } finally {
      connection.rollback();
      connection.setAutoCommit(wasAutoCommit);
    }
  }

  private static void enterGrant(Connection connection, Grant grant) throws SQLException {
    // The setting fenceline.entered lasts exactly as long as the guard's lock: a commit or a rollback discards both.
    var sql = (grant.key().isPresent() ? "select fenceline.enter_key(?, ?, ?)" : "select fenceline.enter(?, ?)")
        + ", set_config('fenceline.entered', 'on', true), current_setting('fenceline.warning', true) as warning";
    try (var statement = connection.prepareStatement(sql)) {
      var index = 1;
      statement.setString(index++, grant.resource());
      if (grant.key().isPresent()) {
        statement.setString(index++, grant.key().get());
      }
      statement.setLong(index, grant.token());
      try (var row = statement.executeQuery()) {
        row.next();
        warnOnce(row.getString("warning"));
      }
    } catch (SQLException error) {
      // Programs catch the driver's error, so it is not replaced.
      if (INSUFFICIENT_PRIVILEGE.equals(error.getSQLState())) {
        warnOnce("the database role may not present the tokens of " + grant.resource() + " (42501): add it to "
            + "spec.boundary.postgresql.transactionRoles, or connect as a member of fenceline_worker");
      }
      throw error;
    }
  }

  private static void warnOnce(String message) {
    if (message != null && !message.isEmpty() && WARNINGS.add(message)) {
      System.getLogger("dev.fenceline").log(Level.WARNING, message);
    }
  }

  private static String sqlState(SQLException error) {
    return Objects.toString(error.getSQLState(), "");
  }
}
