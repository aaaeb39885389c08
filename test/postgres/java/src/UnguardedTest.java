import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fenceline.FencedDataSource;
import dev.fenceline.Fenceline;
import dev.fenceline.LockLostException;
import dev.fenceline.LockRequest;
import java.io.IOException;
import java.io.StringReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Fenced transactions: the role {@code app} owns the table {@code entries}, which has no trigger. */
class UnguardedTest extends Fixture {
  private final LockRequest entries = FENCELINE.lock("shop/entries", key);
  private final DataSource database = connect("user=app");

  @ParameterizedTest
  @ValueSource(strings = {"never", "always"})
  void doesNotCommitAfterCaughtRejection(String autosave) throws SQLException {
    try (var lock = entries.acquire(); var connection = lock.fence(connect("user=app&autosave=" + autosave))
        .getConnection()) {
      assertEquals("Transactional", lock.grants().get(0).guarantee());
      add(connection, "first");
      connection.setAutoCommit(false);
      var statement = connection.createStatement();
      takeOver();
      assertStale(() -> statement.execute(insert("old")));
      assertStale(() -> statement.execute(insert("old")));
      assertStale(connection::commit);
    }
    assertEntries("first");
  }

  @ParameterizedTest
  @ValueSource(strings = {"never", "always"})
  void staysFencedAfterNestedTransactionRollsBack(String autosave) {
    var pool = new FencedDataSource(connect("user=app&autosave=" + autosave));
    var jdbc = new JdbcTemplate(pool);
    var nested = new TransactionTemplate(new DataSourceTransactionManager(pool));
    nested.setPropagationBehavior(TransactionDefinition.PROPAGATION_NESTED);
    try (var lock = entries.and("shop/unguarded").acquire()) {
      assertStale(() -> lock.run(() -> nested.executeWithoutResult(outer -> {
        assertThrows(DataAccessException.class, () -> nested.execute(inner -> jdbc.update("select 1 / 0")));
        jdbc.update(insert("old"));
        takeOver();
      })));
    }
    assertEntries();
  }

  @Test
  void doesNotCommitTransactionThatReplacedFencedOne() throws SQLException {
    try (var lock = entries.acquire(); var connection = lock.fence(database).getConnection()) {
      connection.setAutoCommit(false);
      connection.createStatement().execute("rollback");
      add(connection, "unfenced");
      assertCode("unfenced_transaction", connection::commit);
      add(connection, "fenced");
      connection.commit();
      connection.commit();
    }
    assertEntries("fenced");
  }

  @Test
  void checksCommitWhileGuaranteeIsAdvisory() throws SQLException, IOException {
    // dev waits for the first probe, so a scripted agent repeats a real grant as Advisory.
    try (var real = entries.acquire(); var server = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      var url = "http://127.0.0.1:" + server.getLocalPort() + "/v1/locks";
      var granted = CompletableFuture.supplyAsync(new Fenceline(url).lock("shop/entries", key)::acquire);
      var response = """
          HTTP/1.1 200 OK\r
          \r
          {"state": "held", "url": "%s", "locks": [{"resource": "shop/entries", "key": "%s", "token": "%s", \
          "guarantee": "Advisory", "fencedTransactions": true}]}
          """.formatted(url, key, real.grants().get(0).token());
      try (var agent = server.accept()) {
        agent.getOutputStream().write(response.getBytes(StandardCharsets.UTF_8));
        try (var connection = granted.join().fence(database).getConnection()) {
          connection.setAutoCommit(false);
          connection.createStatement().execute("rollback");
          add(connection, "unfenced");
          assertCode("unfenced_transaction", connection::commit);
        }
      }
    }
    assertEntries();
  }

  @Test
  void doesNotCommitWriteOnReadOnlyConnection() throws SQLException {
    var lenient = connect("user=app&readOnlyMode=ignore");
    try (var lock = entries.acquire(); var connection = lock.fence(lenient).getConnection()) {
      connection.setReadOnly(true);
      connection.createStatement().execute("select from entries");
      assertCode("unfenced_transaction", () -> add(connection, "unfenced"));
      connection.setAutoCommit(false);
      add(connection, "unfenced");
      assertCode("unfenced_transaction", () -> connection.setAutoCommit(true));
    }
    assertEntries();
  }

  @Test
  void acceptsCopyOnlyInTransactionThatUnwrappedConnection() throws SQLException, IOException {
    try (var lock = entries.acquire(); var connection = lock.fence(database).getConnection()) {
      assertThrows(IllegalStateException.class, () -> connection.unwrap(PGConnection.class));
      connection.setAutoCommit(false);
      var copy = connection.unwrap(PGConnection.class).getCopyAPI();
      copy.copyIn("copy entries from stdin", new StringReader(key + "\tfenced"));
      connection.commit();
      copy.copyIn("copy entries from stdin", new StringReader(key + "\tunfenced"));
      assertCode("unfenced_transaction", connection::commit);
      copy.copyIn("copy entries from stdin", new StringReader(key + "\tunfenced"));
      assertCode("unfenced_transaction", () -> connection.setAutoCommit(true));
    }
    assertEntries("fenced");
  }

  @Test
  void fencesUpdatableResultSet() throws SQLException {
    try (var lock = entries.acquire(); var connection = lock.fence(database).getConnection()) {
      add(connection, "first");
      var rows = connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE)
          .executeQuery("select id, item from entries where id = '" + key + "'");
      rows.next();
      rows.updateString("item", "second");
      rows.updateRow();
      takeOver();
      assertStale(rows::deleteRow);
    }
    assertEntries("second");
  }

  @Test
  void fencesConnectionOfMetadata() throws SQLException {
    try (var lock = entries.acquire(); var connection = lock.fence(database).getConnection()) {
      takeOver();
      assertThrows(LockLostException.class, () -> add(connection.getMetaData().getConnection(), "old"));
    }
    assertEntries();
  }

  @Test
  void warnsOnceForExemptRoleAndForMissingPrivilege() {
    var messages = new ArrayList<String>();
    var logger = Logger.getLogger("dev.fenceline");
    logger.setFilter(record -> messages.add(record.getLevel() + " " + record.getMessage()));
    for (var i = 0; i < 2; i++) {
      try (var lock = FENCELINE.lock("shop/audits").acquire()) {
        new JdbcTemplate(lock.fence(connect("user=worker"))).execute("select 1");
        assertThrows(DataAccessException.class, () -> new JdbcTemplate(lock.fence(database)).execute("select 1"));
      }
    }
    logger.setFilter(null);
    assertEquals(2, messages.size(), messages::toString);
    assertTrue(messages.get(0).matches("WARNING .*worker is exempt.*"), messages::toString);
    assertTrue(messages.get(1).matches("WARNING .*transactionRoles.*fenceline_worker"), messages::toString);
  }

  private static DataSource connect(String parameters) {
    return new DriverManagerDataSource(
        "jdbc:postgresql://127.0.0.1:" + System.getenv("DIRECT_PORT") + "/postgres?" + parameters);
  }

  private void takeOver() {
    control("/expire/entries/" + key);
    entries.acquire().close();
  }

  private String insert(String item) {
    return "insert into entries values ('" + key + "', '" + item + "')";
  }

  private void add(Connection connection, String item) throws SQLException {
    connection.createStatement().execute(insert(item));
  }

  private void assertEntries(String... items) {
    var sql = "select item from entries where id = ? order by item";
    assertEquals(List.of(items), new JdbcTemplate(database).queryForList(sql, String.class, key));
  }
}
