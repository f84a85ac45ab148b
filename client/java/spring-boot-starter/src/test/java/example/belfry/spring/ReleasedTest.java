package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Run;
import example.belfry.BelfryService;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Takes the examples of the last release from Git, and runs them with today's libraries. */
class ReleasedTest {
  // The place of the examples in that release.
  private static final String SOURCES = "client/java/spring-boot-starter/src/test/java/";
  private static final String PACKAGE = "released.level_9";

  private static URLClassLoader examples;
  private static Class<?> guide;

  @BeforeAll
  static void compile(@TempDir Path folder) throws Exception {
    Path sources = folder.resolve("sources");
    Process taking =
        new ProcessBuilder(
                "../../../tests/harness/releases/examples.sh",
                sources.toString(),
                SOURCES + PACKAGE.replace('.', '/'))
            .redirectErrorStream(true)
            .start();
    String said = new String(taking.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    assertThat(taking.waitFor()).as(said).isZero();

    List<String> arguments = new ArrayList<>(List.of("-proc:none", "-d", folder.toString()));
    arguments.addAll(List.of("-cp", System.getProperty("java.class.path")));
    try (var files = Files.list(sources)) {
      files.forEach(file -> arguments.add(file.toString()));
    }
    var compiler = ToolProvider.getSystemJavaCompiler();
    assertThat(compiler.run(null, null, null, arguments.toArray(String[]::new))).isZero();

    URL[] classes = {folder.toUri().toURL()};
    examples = new URLClassLoader(classes, Thread.currentThread().getContextClassLoader());
    guide = examples.loadClass(PACKAGE + ".Guide");
    // Spring looks for components with this loader.
    Thread.currentThread().setContextClassLoader(examples);
  }

  @AfterAll
  static void unload() throws Exception {
    if (examples != null) {
      Thread.currentThread().setContextClassLoader(examples.getParent());
      examples.close();
    }
  }

  @Test
  void theServiceDoesItsWork(@TempDir Path folder) throws Exception {
    String url = "jdbc:h2:mem:released;DB_CLOSE_DELAY=-1";
    var database = new JdbcTemplate(new DriverManagerDataSource(url, "sa", ""));
    database.execute("create table invoices (period bigint, thread varchar)");
    database.execute("create table polls (pid bigint)");
    // The service calls this function of PostgreSQL, and ignores its result.
    database.execute("create alias pg_sleep for 'java.lang.Math.sqrt'");
    App app =
        new App(examples.loadClass(PACKAGE + ".Application"))
            .with("spring.datasource.url=" + url, "billing.cron=* * * * * *");
    try (var node = new Node(folder).start();
        var service = app.on(node, "billing").start()) {
      Node.until("it has billed", () -> !database.queryForList("table invoices").isEmpty());
      Node.until("it has polled", () -> !database.queryForList("table polls").isEmpty());
      assertThat(node.trigger("billing.Billing.bill").getState()).isEqualTo(Run.State.SUCCEEDED);

      node.run("schedule", "create", "trial", "--handler=end-trial", "--at=2099-01-01T00:00:00Z");
      node.trigger("trial");
      assertThat(seen("reminder")).isEqualTo("trial");

      guide.getMethod("tryBilling").invoke(service.getBean(guide));
      assertThat(database.queryForList("select period from invoices", Long.class))
          .contains(Instant.parse("2027-03-01T02:00:00Z").getEpochSecond());
    }
  }

  @Test
  void theProgramWithoutSpringPays(@TempDir Path folder) throws Exception {
    var withoutSpring = guide.getMethod("withoutSpring", String.class);
    try (var node = new Node(folder).start();
        var service = (BelfryService) withoutSpring.invoke(null, node.endpoint)) {
      service.start();
      Node.until("it has declared its schedule", () -> service.connected().isDone());
      assertThat(node.trigger("pay").getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThat(seen("payment")).isNotNull();
    }
  }

  private static Object seen(String key) throws Exception {
    return ((Map<?, ?>) guide.getField("SEEN").get(null)).get(key);
  }
}
