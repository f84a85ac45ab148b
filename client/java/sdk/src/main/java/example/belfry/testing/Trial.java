package example.belfry.testing;

import static java.util.Objects.requireNonNull;

import belfry.v1.Completion;
import belfry.v1.Grant;
import com.google.protobuf.ByteString;
import example.belfry.Handler;
import example.belfry.StopReason;
import example.belfry.internal.attempt.Attempt;
import example.belfry.internal.attempt.Offer;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Tries a handler without a cluster. It judges the exceptions and the output as a service does. The
 * times, counts and keys that are not set are those of a first attempt now.
 *
 * <pre>{@code
 * Trial.Result result = Trial.of(handler).nominalTime(newYear).run();
 * assertEquals(Trial.Outcome.SUCCEEDED, result.outcome());
 * }</pre>
 */
public final class Trial {
  private final Handler handler;
  private final Grant.Builder grant =
      Grant.newBuilder()
          .setAttempt(1)
          .setMaxAttempts(1)
          .setIdempotencyKey("trial-" + UUID.randomUUID());
  private String schedule = "trial";
  private Instant nominalTime = Instant.now();
  private Instant windowStart;
  private volatile Attempt current;

  private Trial(Handler handler) {
    this.handler = requireNonNull(handler, "handler");
  }

  /** Begins the trial of a handler, such as one of {@link example.belfry.BelfryService#handler}. */
  public static Trial of(Handler handler) {
    return new Trial(handler);
  }

  /** Sets the name of the schedule, and of the handler. */
  public Trial schedule(String name) {
    schedule = requireNonNull(name, "name");
    return this;
  }

  /** Sets the instant that the run is for. */
  public Trial nominalTime(Instant time) {
    nominalTime = requireNonNull(time, "time");
    return this;
  }

  /** Sets the start of the run's window. */
  public Trial windowStart(Instant time) {
    windowStart = requireNonNull(time, "time");
    return this;
  }

  /** Sets the payload, such as that of {@link example.belfry.Target#payload}. */
  public Trial payload(byte[] payload) {
    grant.setPayload(ByteString.copyFrom(payload));
    return this;
  }

  /** Sets the values of parameters. */
  public Trial params(Map<String, String> params) {
    grant.clearParams().putAllParams(params);
    return this;
  }

  /** Sets the item. */
  public Trial item(String item) {
    grant.setItem(item);
    return this;
  }

  /** Sets the number of the attempt, and the number that the schedule allows. */
  public Trial attempt(int attempt, int maxAttempts) {
    grant.setAttempt(attempt).setMaxAttempts(maxAttempts);
    return this;
  }

  /** Sets the key of the work. */
  public Trial periodKey(String key) {
    grant.setPeriodKey(key);
    return this;
  }

  /** Sets the header traceparent. */
  public Trial traceParent(String header) {
    grant.setTraceParent(header);
    return this;
  }

  /** Sets the timeout that the handler sees. A trial keeps no time: {@link #stop} ends it. */
  public Trial timeout(Duration timeout) {
    grant.setAttemptTimeoutMs(timeout.toMillis());
    return this;
  }

  /** Carries out one attempt on this thread. A success after the timeout counts. */
  public Result run() {
    grant
        .setRun("namespaces/default/schedules/" + schedule + "/runs/trial")
        .setHandler(schedule)
        .setNominalUnixMs(nominalTime.toEpochMilli())
        .setScheduledUnixMs(nominalTime.toEpochMilli())
        .setWindowStartUnixMs((windowStart == null ? nominalTime : windowStart).toEpochMilli());
    AtomicReference<Result> result = new AtomicReference<>();
    current =
        new Attempt(
            Offer.of(grant.build()),
            1,
            0,
            (attempt, completion, failure) ->
                result.set(
                    new Result(
                        outcomeOf(completion),
                        completion.getMessage(),
                        completion.getOutputTail().toStringUtf8(),
                        attempt.note(),
                        Optional.ofNullable(failure))));
    current.carryOut(handler);
    return result.get();
  }

  /**
   * Tells the attempt to stop, as a service does. Call it from the handler, or from another thread
   * once the handler has begun.
   *
   * @throws IllegalStateException before {@link #run}
   */
  public void stop(StopReason reason) {
    Attempt attempt = current;
    if (attempt == null) {
      throw new IllegalStateException("the trial has not begun");
    }
    attempt.stop(reason, "", Runnable::run);
  }

  private static Outcome outcomeOf(Completion.Builder completion) {
    return switch (completion.getResult()) {
      case SUCCEEDED -> Outcome.SUCCEEDED;
      case TIMED_OUT -> Outcome.TIMED_OUT;
      case CANCELLED -> Outcome.CANCELLED;
      case NOT_STARTED -> Outcome.NOT_STARTED;
      case FAILED, RESULT_UNSPECIFIED, UNRECOGNIZED ->
          switch (completion.getDetail()) {
            case UNKNOWN -> Outcome.UNKNOWN;
            case UNANSWERED -> Outcome.UNANSWERED;
            default -> completion.getNonRetryable() ? Outcome.FAILED_FOR_GOOD : Outcome.FAILED;
          };
    };
  }

  /** The way in which an attempt has ended. */
  public enum Outcome {
    /** The handler has returned. */
    SUCCEEDED,
    /** The handler has failed. The retries apply. */
    FAILED,
    /** The handler has failed, and no retry follows. */
    FAILED_FOR_GOOD,
    /** The handler has failed after its timeout. The retries apply. */
    TIMED_OUT,
    /** The handler has stopped at a cancel. */
    CANCELLED,
    /** The handler has had no effect. The same attempt is offered again. */
    NOT_STARTED,
    /** The work may be done. */
    UNKNOWN,
    /** A request got no answer. The retries apply. */
    UNANSWERED
  }

  /**
   * The report that the cluster would get. Its texts have their secrets masked.
   *
   * @param outcome the way in which the attempt has ended
   * @param message the cause of a failure, for people
   * @param output the end of the output
   * @param progress the last note
   * @param failure the exception or error that the handler threw
   */
  public record Result(
      Outcome outcome,
      String message,
      String output,
      String progress,
      Optional<Throwable> failure) {}
}
