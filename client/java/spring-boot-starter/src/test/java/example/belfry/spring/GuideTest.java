package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Run;
import example.belfry.BelfryService;
import example.belfry.ScheduleSpec;
import example.belfry.testing.Trial;
import guide.Billing;
import java.io.IOException;
import java.lang.reflect.RecordComponent;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The guide and the metadata of the properties, held against the code. */
class GuideTest {
  private static final Path ROOT = Path.of("../../..");
  private final Map<String, Instant> payments = new HashMap<>();

  @Test
  void theGuideQuotesItsCode() throws IOException {
    var blocks =
        Pattern.compile("(?s)([^\n]*)\n```(?:java|diff)\n(.*?)```")
            .matcher(guide())
            .results()
            .toList();
    assertThat(blocks).isNotEmpty();
    for (var block : blocks) {
      String file = block.group(1).replace("<!-- from ", "").replace(" -->", "");
      assertThat(Files.readString(ROOT.resolve(file))).as(file).contains(block.group(2));
    }
  }

  @Test
  void eachPropertyIsDescribed() throws IOException {
    Path file = Path.of("target/classes/META-INF/spring-configuration-metadata.json");
    String metadata = Files.readString(file, StandardCharsets.UTF_8);
    for (RecordComponent property : BelfryProperties.class.getRecordComponents()) {
      String name = property.getName().replaceAll("[A-Z]", "-$0").toLowerCase(Locale.ROOT);
      assertThat(guide()).contains("." + name + "`");
      assertThat(metadata).containsPattern("\"belfry." + name + "\",[^}]*\"description\"");
    }
  }

  @Test
  void theFirstExampleBillsTheTimeOfItsRun(@TempDir Path folder) throws Exception {
    List<Instant> invoices = new CopyOnWriteArrayList<>();
    App app =
        new App(App.Full.class, Billing.class)
            .bean("invoices", Billing.Invoices.class, invoices::add)
            .with("billing.cron=@yearly");
    try (var node = new Node(folder).start();
        var service = app.on(node, "billing").start()) {
      Node.until(
          "it is connected",
          () -> service.getBean(BelfryExecutor.class).state() == BelfryExecutor.State.CONNECTED);
      Run run = node.trigger("billing.Billing.bill");
      assertThat(run.getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThat(invoices)
          .extracting(Instant::getEpochSecond)
          .containsExactly(run.getNominalTime().getSeconds());
    }
  }

  @Test
  void theExampleWithoutSpringPaysItsPeriod() {
    ScheduleSpec monthly = ScheduleSpec.cron("0 0 2 1 * *").owesEach().retries(3);
    BelfryService service =
        BelfryService.builder("billing")
            .schedule("pay", monthly, run -> pay(run.nominalTime(), run.periodKey()))
            .build();
    try (service) {
      Trial.of(service.handler("pay").orElseThrow())
          .nominalTime(Instant.EPOCH)
          .periodKey("k")
          .run();
    }
    assertThat(payments).containsExactly(Map.entry("k", Instant.EPOCH));
  }

  private void pay(Instant month, String key) {
    payments.put(key, month);
  }

  private static String guide() throws IOException {
    return Files.readString(ROOT.resolve("docs/spring.md"));
  }
}
