import dev.fenceline.Fenceline;
import dev.fenceline.LockLostException;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;

/** Writes its argument once for each empty line of input, under a lock that it acquires after the first line. */
public class StaleWrite {
  public static void main(String[] args) throws Exception {
    var database = new PGSimpleDataSource();
    database.setUrl(System.getenv("JDBC_URL"));
    var request = Fenceline.fromEnvironment().lock("shop/orders");
    database.getConnection().close();
    System.out.println("ready");
    System.in.read();
    try (var lock = request.acquire()) {
      do {
        write(lock.fence(database), args[0]);
      } while (System.in.read() != -1);
    }
  }

  private static void write(DataSource fenced, String writer) throws SQLException {
    try (var connection = fenced.getConnection();
        var insert = connection.prepareStatement("insert into orders (writer) values (?)")) {
      insert.setString(1, writer);
      insert.executeUpdate();
      System.out.println("written");
    } catch (LockLostException error) {
      System.out.println("rejected " + (error.getCause() instanceof SQLException cause ? cause.getSQLState() : error));
      throw error;
    }
  }
}
