package released.level_9;

import java.time.Instant;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

/** Records the work in tables that have no unique key, so that doubled work shows. */
@Component
class Witness {
  private final JdbcTemplate database;

  Witness(JdbcTemplate database) {
    this.database = database;
  }

  void write(Instant time) {
    long period = time.getEpochSecond() / 2 * 2;
    database.update(
        "insert into invoices values (?, ?)", period, Thread.currentThread().toString());
  }

  void poll() {
    database.update("insert into polls values (?)", ProcessHandle.current().pid());
    database.execute("select pg_sleep(0.8)");
  }
}
