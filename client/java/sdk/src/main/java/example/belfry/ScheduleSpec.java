package example.belfry;

import static java.util.Objects.requireNonNull;

import belfry.v1.Cron;
import belfry.v1.FixedDelay;
import belfry.v1.Interval;
import belfry.v1.Owes;
import belfry.v1.Rule;
import belfry.v1.Schedule;
import belfry.v1.UnknownOutcomePolicy;
import java.time.Duration;
import java.time.ZoneId;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;

/**
 * The timing and settings of a schedule. It is immutable: each method returns a changed copy. The
 * cluster has the default of each setting, and checks the values.
 *
 * <pre>{@code
 * ScheduleSpec.cron("0 0 2 * * *").zone(ZoneId.of("Europe/Berlin")).owesEach().retries(3)
 * }</pre>
 */
public final class ScheduleSpec {
  final Schedule schedule;
  final String formerName;
  final boolean isByHand;
  final boolean isAgain;

  private ScheduleSpec(Schedule schedule, String formerName, boolean isByHand, boolean isAgain) {
    this.schedule = schedule;
    this.formerName = formerName;
    this.isByHand = isByHand;
    this.isAgain = isAgain;
  }

  /** Fires by an expression of Spring: six fields with seconds first, or a macro. */
  public static ScheduleSpec cron(String expression) {
    Cron.Builder cron = Cron.newBuilder().setExpression(expression).setDialect(Cron.Dialect.SPRING);
    return of(Rule.newBuilder().setCron(cron).build());
  }

  /** Fires at a fixed rate. It counts from 1970, so a restart does not move it. */
  public static ScheduleSpec every(Duration interval) {
    return of(
        Rule.newBuilder().setInterval(Interval.newBuilder().setEvery(messageOf(interval))).build());
  }

  /** Fires when a delay has passed since the end of the last run. */
  public static ScheduleSpec afterLastRun(Duration delay) {
    return of(
        Rule.newBuilder()
            .setFixedDelay(FixedDelay.newBuilder().setDelay(messageOf(delay)))
            .build());
  }

  /** Never fires. Only triggers run the schedule. */
  public static ScheduleSpec byHand() {
    return new ScheduleSpec(Schedule.getDefaultInstance(), "", true, false);
  }

  /** Fires at the instants of all these rules. */
  public static ScheduleSpec of(Rule... rules) {
    return defaults().customize(s -> s.getTimingBuilder().addAllInclude(List.of(rules)));
  }

  /** Has no rule. Use it for the settings of a reminder, or of a schedule that follows another. */
  public static ScheduleSpec defaults() {
    return new ScheduleSpec(Schedule.getDefaultInstance(), "", false, false);
  }

  /** Sets the time zone, in place of {@link ConnectionBuilder#zone}. */
  public ScheduleSpec zone(ZoneId zone) {
    return customize(s -> s.getTimingBuilder().setTimeZone(Zones.nameOf(zone)));
  }

  /**
   * Says that each period has work of its own. A failed period then needs attention even after a
   * later success.
   */
  public ScheduleSpec owesEach() {
    return customize(s -> s.getLivenessBuilder().setOwes(Owes.OWES_EACH));
  }

  /**
   * Says that the newest run is enough, as for a backup. Without it or {@link #owesEach}, the
   * report asks when a period first goes without its run.
   */
  public ScheduleSpec owesLatest() {
    return customize(s -> s.getLivenessBuilder().setOwes(Owes.OWES_LATEST));
  }

  /** Allows so many further attempts after a failed one. */
  public ScheduleSpec retries(int count) {
    if (count < 0 || count == Integer.MAX_VALUE) {
      throw new IllegalArgumentException(
          "the count of retries is " + count + ": give a small number from 0");
    }
    return customize(s -> s.getPoliciesBuilder().getRetryBuilder().setMaxAttempts(count + 1));
  }

  /** Limits each attempt. After this time its thread is interrupted. */
  public ScheduleSpec timeout(Duration timeout) {
    return customize(s -> s.getPoliciesBuilder().setAttemptTimeout(messageOf(timeout)));
  }

  /**
   * Treats a run whose process has died like a failed one, so it needs {@link #retries}. The work
   * may then be done twice.
   */
  public ScheduleSpec retryUnknown() {
    return customize(s ->
        s.getPoliciesBuilder()
            .setUnknownOutcomePolicy(UnknownOutcomePolicy.UNKNOWN_OUTCOME_POLICY_RETRY));
  }

  /**
   * Gives the previous name of a declared schedule. The schedule keeps its runs, and no period is
   * lost or doubled.
   */
  public ScheduleSpec formerly(String name) {
    return new ScheduleSpec(schedule, requireNonNull(name, "name"), isByHand, isAgain);
  }

  /** Lets {@link BelfryClient#remind} run a reminder whose instant has failed or was missed. */
  public ScheduleSpec again() {
    return new ScheduleSpec(schedule, formerName, isByHand, true);
  }

  /** Sets any field of the schedule. The function is called once, before this method returns. */
  public ScheduleSpec customize(Consumer<Schedule.Builder> change) {
    Schedule.Builder builder = schedule.toBuilder();
    change.accept(builder);
    return new ScheduleSpec(builder.build(), formerName, isByHand, isAgain);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof ScheduleSpec spec
        && schedule.equals(spec.schedule)
        && formerName.equals(spec.formerName)
        && isByHand == spec.isByHand
        && isAgain == spec.isAgain;
  }

  @Override
  public int hashCode() {
    return Objects.hash(schedule, formerName, isByHand, isAgain);
  }

  @Override
  public String toString() {
    return (isByHand ? "by hand " : "") + schedule.toString().replaceAll("\\s+", " ").strip();
  }

  /** Gives seconds and nanoseconds the same sign, as protobuf demands. */
  private static com.google.protobuf.Duration messageOf(Duration duration) {
    int sign = duration.isNegative() ? -1 : 1;
    Duration length = duration.abs();
    return com.google.protobuf.Duration.newBuilder()
        .setSeconds(sign * length.toSeconds())
        .setNanos(sign * length.toNanosPart())
        .build();
  }
}
