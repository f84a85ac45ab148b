package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Cron;
import belfry.v1.PreviewTimingRequest;
import belfry.v1.Rule;
import belfry.v1.ScheduleServiceGrpc;
import belfry.v1.Timing;
import com.google.protobuf.Timestamp;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.nio.file.Path;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.scheduling.support.CronExpression;

/**
 * Holds the node's reading of expressions against Spring's own parser. The variable {@code
 * BELFRY_TEST_SEED} and the system property {@code expressions} give other and more expressions.
 */
class DialectTest {
  private static final List<String> ZONES =
      List.of("UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Sydney");

  /** The known refusals of expressions that are valid in Spring. */
  private static final Pattern LISTED =
      Pattern.compile("version of Spring|month before|week from 1 to 5|`W` alone|times of day");

  /** Spring's search passes over some of these days, and finds days of short months. */
  private static final Pattern NEAR_THE_END = Pattern.compile("(2[89]|3[01])W");

  private final List<String> differences = new ArrayList<>();
  private int compared;
  private int refused;
  private int listed;

  @Test
  void theNodeReadsExpressionsAsSpringDoes(@TempDir Path folder) throws Exception {
    var random = new Random(Long.parseLong(System.getenv().getOrDefault("BELFRY_TEST_SEED", "1")));
    var drawn = new Expressions(random);
    int count = Integer.getInteger("expressions", 1500);
    List<String> texts = new ArrayList<>(Expressions.ODDITIES);
    for (int i = 0; i < count; i++) {
      texts.add(drawn.next());
    }
    try (var node = new Node(folder).start()) {
      for (String text : texts) {
        var zone = ZoneId.of(ZONES.get(random.nextInt(ZONES.size())));
        var from =
            Instant.parse("2031-01-01T00:00:00Z").plusSeconds(random.nextInt(4 * 365 * 86400));
        check(node, text, from.atZone(zone));
      }
    }
    System.out.printf(
        "%d expressions, %d refused by both, %d only by the node; %d instants compared%n",
        texts.size(), refused, listed, compared);
    assertThat(differences).isEmpty();
    assertThat(refused).isGreaterThan(count / 10);
    assertThat(listed).isLessThan(count / 10);
    assertThat(compared).isGreaterThan(6 * count);
  }

  private void check(Node node, String text, ZonedDateTime from) {
    boolean isValid = CronExpression.isValidExpression(text);
    List<ZonedDateTime> fires;
    try {
      fires = preview(node, text, from);
    } catch (StatusRuntimeException refusal) {
      assertThat(refusal.getStatus().getCode()).as(text).isEqualTo(Status.Code.INVALID_ARGUMENT);
      if (!isValid || CronExpression.parse(text).next(from) == null) {
        refused++;
      } else if (LISTED.matcher(refusal.getMessage()).find()) {
        listed++;
      } else {
        differences.add("`%s`: only the node says %s".formatted(text, refusal.getMessage()));
      }
      return;
    }
    if (!isValid || fires.isEmpty()) {
      differences.add(
          "`%s`: valid in Spring: %s, and the node has %s".formatted(text, isValid, fires));
    } else {
      compare(text, from, fires);
    }
  }

  private void compare(String text, ZonedDateTime from, List<ZonedDateTime> fires) {
    var spring = CronExpression.parse(text);
    boolean mayDifferAtTheEnd = NEAR_THE_END.matcher(text).find();
    for (ZonedDateTime ours : fires) {
      ZonedDateTime theirs = spring.next(from);
      if (ours.equals(theirs)) {
        compared++;
      } else if (theirs == null
          || !(isExcused(ours, mayDifferAtTheEnd) || isExcused(theirs, mayDifferAtTheEnd))) {
        differences.add(
            "`%s` after %s: the node has %s, and Spring has %s"
                .formatted(text, from, ours, theirs));
        return;
      }
      from = ours;
    }
  }

  /** Finds the instants for which Belfry has its own rules. */
  private static boolean isExcused(ZonedDateTime time, boolean mayDifferAtTheEnd) {
    boolean isNearAChangeOfClocks =
        !time.minusHours(3).getOffset().equals(time.plusHours(3).getOffset());
    return isNearAChangeOfClocks
        || (mayDifferAtTheEnd && time.plusDays(3).getMonth() != time.getMonth());
  }

  private static List<ZonedDateTime> preview(Node node, String text, ZonedDateTime from) {
    var cron = Cron.newBuilder().setExpression(text).setDialect(Cron.Dialect.SPRING);
    var request =
        PreviewTimingRequest.newBuilder()
            .setParent("namespaces/default")
            .setCount(12)
            .setFromTime(Timestamp.newBuilder().setSeconds(from.toEpochSecond()))
            .setTiming(
                Timing.newBuilder()
                    .setTimeZone(from.getZone().getId())
                    .addInclude(Rule.newBuilder().setCron(cron)));
    return ScheduleServiceGrpc.newBlockingStub(node.client.channel())
        .previewTiming(request.build())
        .getFiresList()
        .stream()
        .map(fire -> Instant.ofEpochSecond(fire.getTime().getSeconds()).atZone(from.getZone()))
        .toList();
  }
}
