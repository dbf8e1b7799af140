// Client PORT LIFETIME NAME: the HikariCP client of restart.pl.

import com.zaxxer.hikari.HikariDataSource;
import java.io.File;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.concurrent.locks.LockSupport;
import javax.sql.DataSource;

class Client {
  static void transaction(DataSource pool, String name) throws SQLException {
    try (Connection connection = pool.getConnection();
        PreparedStatement work = connection.prepareStatement("SELECT pg_sleep(0.05)");
        PreparedStatement insert = connection.prepareStatement("INSERT INTO entry (pool) VALUES (?)")) {
      work.execute();
      insert.setString(1, name);
      insert.execute();
      connection.commit();
    }
  }

  static void repeat(DataSource pool, String name) {
    while (!new File("stop").exists()) {
      try {
        transaction(pool, name);
        System.out.println("ok");
      } catch (SQLException error) {
        System.out.println(error);
      }
      LockSupport.parkNanos(200_000_000);
    }
  }

  public static void main(String[] args) {
    HikariDataSource pool = new HikariDataSource();

    pool.setJdbcUrl("jdbc:postgresql://127.0.0.1:" + args[0] + "/shop?user=app");
    pool.setAutoCommit(false);
    if (!args[1].equals("default")) {
      pool.setMaxLifetime(Long.parseLong(args[1]));
    }
    for (int i = 0; i < 4; i++) {
      new Thread(() -> repeat(pool, args[2])).start();
    }
  }
}
