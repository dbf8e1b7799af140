// JDBC on all nodes at once: server-prepared statements, batches, cursors, a savepoint by the driver before each
// statement, COPY, large objects, and XA with a branch on each of two nodes.
// needs apt: default-jdk-headless libpostgresql-jdbc-java

import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.postgresql.PGConnection;
import org.postgresql.largeobject.LargeObject;
import org.postgresql.largeobject.LargeObjectManager;
import org.postgresql.xa.PGXADataSource;

class App {
  static final String[] PORTS = System.getenv("APP_PORTS").split(" ");
  static final int LOOPS = 30;
  static final AtomicInteger branches = new AtomicInteger();

  interface Work { void on(Connection c) throws Exception; }

  static String url(int node) {
    return "jdbc:postgresql://127.0.0.1:" + PORTS[node % PORTS.length] + "/" + System.getenv("APP_DATABASE")
        + "?user=postgres&prepareThreshold=1&reWriteBatchedInserts=true&autosave=always";
  }

  // The one habit that a cluster asks for.
  static boolean again(Throwable e) {
    for (; e != null; e = e.getCause())
      if (e instanceof SQLException && List.of("40001", "40P01").contains(String.valueOf(((SQLException) e).getSQLState()))) return true;
    return false;
  }

  static void transaction(Connection c, Work work) throws Exception {
    c.setAutoCommit(false);
    while (true) {
      try {
        work.on(c);
        c.commit();
        return;
      } catch (SQLException e) {
        c.rollback();
        if (!again(e)) throw e;
      }
    }
  }

  static void run(Connection c, String sql, Object... values) throws SQLException {
    try (PreparedStatement s = c.prepareStatement(sql)) {
      for (int i = 0; i < values.length; i++) s.setObject(i + 1, values[i]);
      s.execute();
    }
  }

  static String value(int node, String sql) throws SQLException {
    try (Connection c = DriverManager.getConnection(url(node)); Statement s = c.createStatement(); ResultSet r = s.executeQuery(sql)) {
      return r.next() ? r.getString(1) : null;
    }
  }

  // What was committed on any node until now is seen on all of them.
  static void level() throws SQLException {
    if (value(0, "SELECT 1 FROM pg_extension WHERE extname = 'mgrepl'") == null) return;
    long highest = 0;
    for (int i = 0; i < PORTS.length; i++) highest = Math.max(highest, Long.parseLong(value(i, "SELECT value FROM mgrepl.status WHERE name = 'committed_seqno'")));
    for (int i = 0; i < PORTS.length; i++) value(i, "SELECT mgrepl.wait_for_seqno(" + highest + ", 60000)");
  }

  record Branch(String name) implements Xid {
    public int getFormatId() { return 1; }
    public byte[] getGlobalTransactionId() { return name.getBytes(StandardCharsets.UTF_8); }
    public byte[] getBranchQualifier() { return new byte[] { 1 }; }
  }

  static XAConnection xa(int node) throws SQLException {
    PGXADataSource source = new PGXADataSource();
    source.setUrl(url(node));
    return source.getXAConnection();
  }

  static Xid prepare(XAConnection c, String sql) throws Exception {
    Xid branch = new Branch("b" + branches.incrementAndGet());
    c.getXAResource().start(branch, XAResource.TMNOFLAGS);
    run(c.getConnection(), sql);
    c.getXAResource().end(branch, XAResource.TMSUCCESS);
    c.getXAResource().prepare(branch);
    return branch;
  }

  // What a transaction manager does: both branches are prepared, or neither is committed.
  static void twoNodes(int node) throws Exception {
    while (true) {
      XAConnection one = xa(node), two = xa(node + 1);
      try {
        Xid first = prepare(one, "UPDATE account SET balance = balance - 1 WHERE owner = 'bank'"), second;
        try {
          second = prepare(two, "UPDATE account SET balance = balance + 1 WHERE owner = 'xa'");
        } catch (SQLException | XAException e) {
          one.getXAResource().rollback(first);
          throw e;
        }
        one.getXAResource().commit(first, false);
        two.getXAResource().commit(second, false);
        return;
      } catch (SQLException | XAException e) {
        if (!again(e)) throw e;
      } finally {
        one.close();
        two.close();
      }
    }
  }

  static void worker(int node, String name) throws Exception {
    try (Connection c = DriverManager.getConnection(url(node))) {
      for (int i = 0; i < LOOPS; i++) {
        int n = i;
        transaction(c, t -> {
          run(t, "INSERT INTO account (owner, balance, tags) VALUES (?, 5, ?)", name + n, t.createArrayOf("text", new String[] { "a", name }));
          run(t, "SELECT 1 FROM account WHERE owner = 'bank' FOR UPDATE");
          run(t, "UPDATE account SET balance = balance - 5 WHERE owner = 'bank'");
          try {
            run(t, "INSERT INTO account (owner) VALUES ('bank')");
          } catch (SQLException e) {
            if (!e.getSQLState().equals("23505")) throw e;		// the driver has gone back to its savepoint
          }
          try (PreparedStatement s = t.prepareStatement("INSERT INTO entry (owner, n) VALUES (?, ?)", Statement.RETURN_GENERATED_KEYS)) {
            for (int k = 0; k < 10; k++) {
              s.setString(1, name + n);
              s.setInt(2, k);
              s.addBatch();
            }
            s.executeBatch();
          }
          try (PreparedStatement s = t.prepareStatement("SELECT word FROM word")) {
            s.setFetchSize(100);
            ResultSet r = s.executeQuery();
            for (int k = 0; k < 150; k++) r.next();
          }
          if (n % 10 == 0) {
            LargeObjectManager large = t.unwrap(PGConnection.class).getLargeObjectAPI();
            long oid = large.createLO(LargeObjectManager.READWRITE);
            try (LargeObject object = large.open(oid, LargeObjectManager.WRITE)) { object.write(new byte[10000]); }
            run(t, "INSERT INTO file VALUES (?)", oid);
          }
        });
        if (n % 5 == 0) twoNodes(node);
      }
    }
  }

  // A batch job reads each row and updates it by key, in one transaction.
  static void batch() throws SQLException {
    try (Connection c = DriverManager.getConnection(url(1)); PreparedStatement read = c.prepareStatement("SELECT n FROM item WHERE id = ?")) {
      run(c, "CREATE TABLE item (id int PRIMARY KEY, n int); INSERT INTO item SELECT g, g FROM generate_series(1, 2000) g");
      c.setAutoCommit(false);
      run(c, "SET LOCAL mgrepl.mode = transparent");
      for (int id = 1; id <= 2000; id++) {
        read.setInt(1, id);
        ResultSet r = read.executeQuery();
        r.next();
        run(c, "UPDATE item SET n = ? WHERE id = ?", r.getInt(1) * 2, id);
      }
      c.commit();
    }
    level();
    System.out.println("batch " + value(2, "SELECT sum(n) FROM item"));
  }

  public static void main(String[] args) throws Exception {
    try (Connection c = DriverManager.getConnection(url(0))) {
      run(c, "CREATE TABLE account (id serial PRIMARY KEY, owner text UNIQUE, balance int DEFAULT 0, tags text[])");
      run(c, "CREATE TABLE entry (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, owner text REFERENCES account (owner), n int)");
      run(c, "CREATE TABLE file (oid bigint); CREATE TABLE word (word text)");
      run(c, "INSERT INTO account (owner, balance) VALUES ('bank', 10000), ('xa', 0)");
      c.unwrap(PGConnection.class).getCopyAPI().copyIn("COPY word FROM STDIN", new StringReader("word\n".repeat(1000)));
    }
    level();

    ExecutorService pool = Executors.newCachedThreadPool();
    List<Future<?>> workers = new ArrayList<>();
    for (int i = 0; i < 2 * PORTS.length; i++) {
      int node = i;
      workers.add(pool.submit(() -> { worker(node, "w" + node + "."); return null; }));
    }
    for (Future<?> w : workers) w.get();
    pool.shutdown();
    level();
    System.out.println("accounts " + value(0, "SELECT count(*) FROM account") + ", entries " + value(1, "SELECT count(*) FROM entry") + ", sum " + value(2, "SELECT sum(balance) FROM account")
        + ", bank " + value(0, "SELECT balance FROM account WHERE owner = 'bank'") + ", by XA " + value(1, "SELECT balance FROM account WHERE owner = 'xa'")
        + ", large objects " + value(2, "SELECT count(DISTINCT oid) FROM file WHERE length(lo_get(oid::oid)) = 10000"));

    // A transaction manager that comes back finds on another node what it had prepared.
    XAConnection lost = xa(0), found = xa(1);
    prepare(lost, "DELETE FROM entry");
    lost.close();
    level();
    for (Xid branch : found.getXAResource().recover(XAResource.TMSTARTRSCAN)) found.getXAResource().commit(branch, false);
    found.close();
    level();
    System.out.println("after recovery: entries " + value(2, "SELECT count(*) FROM entry") + ", prepared " + value(0, "SELECT count(*) FROM pg_prepared_xacts"));
    batch();
  }
}
