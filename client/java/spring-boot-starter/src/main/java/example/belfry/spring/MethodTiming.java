package example.belfry.spring;

import belfry.v1.Cron;
import belfry.v1.Interval;
import belfry.v1.Rule;
import example.belfry.ScheduleSpec;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.springframework.format.annotation.DurationFormat;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

/** The timing that all annotations of one method give together, with placeholders resolved. */
record MethodTiming(
    List<String> crons, List<Duration> rates, Optional<Duration> delay, ZoneId zone) {

  /** Throws IllegalArgumentException, with the fix, for a timing that Belfry does not have. */
  static MethodTiming of(Collection<Scheduled> annotations, UnaryOperator<String> resolve) {
    List<String> crons = new ArrayList<>();
    List<Duration> rates = new ArrayList<>();
    List<Duration> delays = new ArrayList<>();
    Set<ZoneId> zones = new HashSet<>();
    for (Scheduled it : annotations) {
      String cron = resolve.apply(it.cron());
      var rate = interval(it.fixedRate(), resolve.apply(it.fixedRateString()), it.timeUnit());
      var delay = interval(it.fixedDelay(), resolve.apply(it.fixedDelayString()), it.timeUnit());
      Assert.isTrue(
          !cron.isEmpty() || rate.isPresent() || delay.isPresent(),
          "it is a one-time task, which belongs to the start of each process. Leave it on the local scheduler, or use BelfryClient.remind");
      if (!cron.isEmpty() && !cron.equals(Scheduled.CRON_DISABLED)) {
        crons.add(cron);
        zones.add(zone(resolve.apply(it.zone())));
      }
      rate.ifPresent(rates::add);
      delay.ifPresent(delays::add);
    }
    Assert.isTrue(
        zones.size() <= 1,
        "its annotations have different zones. Give each zone a method of its own");
    Assert.isTrue(
        delays.isEmpty() || crons.size() + rates.size() + delays.size() == 1,
        "a fixedDelay cannot be combined with another timing. Give it a method of its own");
    // Intervals have no zone, so replicas in different zones declare equal sets.
    ZoneId zone = zones.stream().findAny().orElse(ZoneId.of("UTC"));
    return new MethodTiming(
        List.copyOf(crons), List.copyOf(rates), delays.stream().findAny(), zone);
  }

  /** True if the cron expression is "-". */
  boolean isOff() {
    return crons.isEmpty() && rates.isEmpty() && delay.isEmpty();
  }

  /** A method that is off stays declared. A retired schedule would catch up when it returns. */
  ScheduleSpec spec() {
    if (isOff()) {
      return ScheduleSpec.byHand().zone(zone);
    }
    if (delay.isPresent()) {
      return ScheduleSpec.afterLastRun(delay.get()).zone(zone);
    }
    List<Rule> rules = new ArrayList<>();
    for (String cron : crons) {
      rules.add(
          Rule.newBuilder()
              .setCron(Cron.newBuilder().setExpression(cron).setDialect(Cron.Dialect.SPRING))
              .build());
    }
    for (Duration rate : rates) {
      var every =
          com.google.protobuf.Duration.newBuilder()
              .setSeconds(rate.toSeconds())
              .setNanos(rate.toNanosPart());
      rules.add(Rule.newBuilder().setInterval(Interval.newBuilder().setEvery(every)).build());
    }
    return ScheduleSpec.of(rules.toArray(Rule[]::new)).zone(zone);
  }

  /**
   * Returns the first instant after a time: of a cron as Spring counts, and of a rate as Belfry
   * does.
   */
  Optional<Instant> next(Instant after) {
    Stream<Instant> ofCrons =
        crons.stream()
            .map(cron -> CronExpression.parse(cron).next(after.atZone(zone)))
            .filter(Objects::nonNull)
            .map(ZonedDateTime::toInstant);
    Stream<Instant> ofRates =
        rates.stream()
            .map(Duration::toMillis)
            .map(rate -> Instant.ofEpochMilli((after.toEpochMilli() / rate + 1) * rate));
    return Stream.concat(ofCrons, ofRates).min(Comparator.naturalOrder());
  }

  private static Optional<Duration> interval(long number, String text, TimeUnit unit) {
    if (number < 0 && text.isEmpty()) {
      return Optional.empty();
    }
    Duration interval =
        number >= 0
            ? Duration.of(number, unit.toChronoUnit())
            : DurationFormatterUtils.detectAndParse(
                text, DurationFormat.Unit.fromChronoUnit(unit.toChronoUnit()));
    Assert.isTrue(
        interval.toSeconds() >= 1,
        "its interval is under a second. Make it longer, or leave the method on the local scheduler");
    return Optional.of(interval);
  }

  private static ZoneId zone(String text) {
    ZoneId zone =
        StringUtils.hasText(text)
            ? StringUtils.parseTimeZoneString(text).toZoneId()
            : ZoneId.systemDefault();
    if (ZoneId.getAvailableZoneIds().contains(zone.getId())) {
      return zone;
    }
    // The IANA names of fixed offsets have the opposite sign: GMT+8 is Etc/GMT-8.
    int seconds = zone.normalized() instanceof ZoneOffset offset ? offset.getTotalSeconds() : 1;
    Assert.isTrue(
        seconds % 3600 == 0,
        () -> "the zone " + zone + " has no IANA name. Give one, such as Asia/Kolkata");
    return ZoneId.of("Etc/GMT" + (seconds > 0 ? "-" : "+") + Math.abs(seconds / 3600));
  }
}
