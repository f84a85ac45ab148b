package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Run;
import java.nio.file.Path;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import released.level_9.Application;
import released.level_9.Guide;

/** Runs the examples of releases, which are in the packages below `released`. Never edit those. */
class ReleasedTest {
  @Test
  void theServiceOfLevel9DoesItsWork(@TempDir Path folder) throws Exception {
    String url = "jdbc:h2:mem:level9;DB_CLOSE_DELAY=-1";
    var database = new JdbcTemplate(new DriverManagerDataSource(url, "sa", ""));
    database.execute("create table invoices (period bigint, thread varchar)");
    database.execute("create table polls (pid bigint)");
    // The service calls this function of PostgreSQL, and ignores its result.
    database.execute("create alias pg_sleep for 'java.lang.Math.sqrt'");
    App app =
        new App(Application.class).with("spring.datasource.url=" + url, "billing.cron=* * * * * *");
    try (var node = new Node(folder).start();
        var service = app.on(node, "billing").start()) {
      Node.until("it has billed", () -> !database.queryForList("table invoices").isEmpty());
      Node.until("it has polled", () -> !database.queryForList("table polls").isEmpty());
      assertThat(node.trigger("billing.Billing.bill").getState()).isEqualTo(Run.State.SUCCEEDED);

      node.run("schedule", "create", "trial", "--handler=end-trial", "--at=2099-01-01T00:00:00Z");
      node.trigger("trial");
      assertThat(Guide.SEEN).containsEntry("reminder", "trial");

      service.getBean(Guide.class).tryBilling();
      assertThat(database.queryForList("select period from invoices", Long.class))
          .contains(Instant.parse("2027-03-01T02:00:00Z").getEpochSecond());
    }
  }

  @Test
  void theProgramOfLevel9WithoutSpringPays(@TempDir Path folder) throws Exception {
    try (var node = new Node(folder).start();
        var service = Guide.withoutSpring(node.endpoint)) {
      service.start();
      Node.until("it has declared its schedule", () -> service.connected().isDone());
      assertThat(node.trigger("pay").getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThat(Guide.SEEN).containsKey("payment");
    }
  }
}
