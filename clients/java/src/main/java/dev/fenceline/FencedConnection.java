package dev.fenceline;

import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;

/** A borrowed connection. Its locks are fixed when it is borrowed, so it can never present a newer token. */
final class FencedConnection {
  private static final Set<String> ROW_WRITES = Set.of("insertRow", "updateRow", "deleteRow");

  private final SqlCall<Connection> pool;
  private final Supplier<List<Lock>> callerLocks;
  private final List<Lock> locks;
  private final boolean isTransactional;
  private final Connection target;
  private final Connection proxy;
  private boolean hasEntered;
  private boolean isDisconnected;

  private FencedConnection(SqlCall<Connection> pool, Supplier<List<Lock>> callerLocks) throws SQLException {
    this.pool = pool;
    this.callerLocks = callerLocks;
    locks = callerLocks.get();
    locks.forEach(Lock::check);
    isTransactional = locks.stream().anyMatch(Lock::isTransactional);
    target = pool.call();
    proxy = JdbcProxy.create(Connection.class, target, (method, arguments, proceed) ->
        wrap(method, locks.isEmpty() ? proceed.call() : reportLoss(() -> intercept(method, arguments, proceed))));
  }

  static Connection open(SqlCall<Connection> pool, Supplier<List<Lock>> callerLocks) throws SQLException {
    return new FencedConnection(pool, callerLocks).proxy;
  }

  private Object intercept(Method method, Object[] arguments, SqlCall<Object> proceed) throws SQLException {
    switch (method.getName()) {
      case "commit" -> prepareCommit(true);
      case "setAutoCommit" -> {
        // Enabling autocommit commits the open transaction.
        if ((boolean) arguments[0]) {
          // Without an entry, a lost lock must not prevent Spring from resetting the connection after a rollback.
          prepareCommit(hasEntered);
        }
      }
      case "rollback" -> {
        // The server has rolled back. In Spring, a second error would replace the first.
        if (isDisconnected) {
          return null;
        }
        var isToSavepoint = arguments != null;
        hasEntered &= isToSavepoint;
      }
      // A rollback to a savepoint would discard tokens presented after it. COPY uses the unwrapped connection.
      case "setSavepoint", "unwrap" -> {
        if (!target.getAutoCommit()) {
          checkCaller();
          enter();
        } else if (isTransactional && "unwrap".equals(method.getName())) {
          throw new IllegalStateException("cannot unwrap a connection in autocommit mode, because its writes would "
              + "have no token: unwrap it inside a transaction");
        }
      }
      case "createStatement", "prepareStatement", "prepareCall" -> locks.forEach(Lock::check);
      default -> { }
    }
    return proceed.call();
  }

  private Object wrap(Method source, Object result) {
    if (result instanceof Statement statement && source.getReturnType().isInterface()) {
      return JdbcProxy.create(source.getReturnType(), statement, (method, arguments, proceed) -> {
        if ("getConnection".equals(method.getName())) {
          return proxy;
        }
        return wrap(method, method.getName().startsWith("execute") ? execute(statement, proceed) : proceed.call());
      });
    }
    // A session can also be terminated between the fetches of a cursor.
    if (result instanceof ResultSet rows && source.getReturnType() == ResultSet.class && !locks.isEmpty()) {
      return JdbcProxy.create(ResultSet.class, rows, (method, arguments, proceed) ->
          ROW_WRITES.contains(method.getName())
              ? execute(rows.getStatement(), proceed)
              : wrap(method, reportLoss(proceed)));
    }
    if (isTransactional && source.getReturnType() == DatabaseMetaData.class) {
      return JdbcProxy.create(DatabaseMetaData.class, result, (method, arguments, proceed) ->
          "getConnection".equals(method.getName()) ? proxy : wrap(method, proceed.call()));
    }
    return result;
  }

  private Object execute(Statement statement, SqlCall<Object> proceed) throws SQLException {
    checkCaller();
    if (locks.isEmpty()) {
      return proceed.call();
    }
    return reportLoss(() -> {
      if (target.getAutoCommit()) {
        return executeInOwnTransaction(statement, proceed);
      }
      enter();
      return proceed.call();
    });
  }

  private Object executeInOwnTransaction(Statement statement, SqlCall<Object> proceed) throws SQLException {
    // The driver ignores the fetch size in autocommit mode. Here it would open a cursor, which the commit closes.
    var fetchSize = statement.getFetchSize();
    statement.setFetchSize(0);
    target.setAutoCommit(false);
    try {
      enter();
      var result = proceed.call();
      statement.setFetchSize(fetchSize);
      prepareCommit(true);
      target.commit();
      return result;
    } catch (SQLException | RuntimeException | Error error) {
      rollBackAfter(error);
      throw error;
    } finally {
      if (!target.isClosed()) {
        target.setAutoCommit(true);
      }
    }
  }

  private void checkCaller() {
    locks.forEach(Lock::check);
    if (!locks.equals(callerLocks.get())) {
      throw new IllegalStateException("cannot use a connection that was borrowed outside the current lock scope: "
          + "begin and end the transaction inside lock.run(), "
          + "or set @EnableSchedulerLock(order = 0)");
    }
  }

  private void enter() throws SQLException {
    // The guard locks a row, which a read-only transaction cannot do.
    if (!hasEntered && !target.isReadOnly()) {
      Guard.enter(target, locks);
      hasEntered = true;
    }
  }

  /** Rolls back after a loss, even if the application has caught the first exception, and after an unfenced write. */
  private void prepareCommit(boolean needsLocks) throws SQLException {
    try {
      if (needsLocks) {
        locks.forEach(Lock::check);
      }
      if (isTransactional && !target.getAutoCommit()) {
        Guard.requireFenced(target, hasEntered);
      }
      hasEntered = false;
    } catch (FencelineException | SQLException error) {
      rollBackAfter(error);
      throw error;
    }
  }

  private void rollBackAfter(Throwable cause) {
    hasEntered = false;
    try {
      target.rollback();
    } catch (SQLException error) {
      isDisconnected |= Guard.isDisconnect(error) && cause instanceof LockLostException;
      cause.addSuppressed(error);
    }
  }

  private Object reportLoss(SqlCall<Object> call) throws SQLException {
    try {
      return call.call();
    } catch (SQLException error) {
      locks.forEach(lock -> Guard.throwIfRejected(lock, error));
      if (!isDisconnected && Guard.isDisconnect(error) && target.isClosed()) {
        isDisconnected = true;
        hasEntered = false;
        discard(error);
        Guard.probe(pool, locks, error);
        locks.forEach(lock -> lock.throwIfEnded(error));
      }
      throw error;
    }
  }

  /** Frees the pool's slot, which the probe may need. */
  private void discard(SQLException cause) {
    try {
      target.close();
    } catch (SQLException error) {
      cause.addSuppressed(error);
    }
  }
}
