package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import example.belfry.BelfryService;
import example.belfry.ScheduleSpec;
import example.belfry.testing.Trial;
import java.io.IOException;
import java.lang.reflect.RecordComponent;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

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
