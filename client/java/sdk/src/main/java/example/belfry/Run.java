package example.belfry;

import java.io.PrintWriter;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * One attempt of a run, as its handler sees it. Any thread may use it. Later releases may add
 * methods, so tests should get theirs from {@link example.belfry.testing.Trial}.
 */
public interface Run {
  /** Returns the resource name, which includes the namespace and the schedule. */
  String name();

  /** Returns the namespace of the schedule. */
  String namespace();

  /** Returns the name of the schedule, which is SCHEDULE@ITEM for an item. */
  String schedule();

  /** Returns the name of the handler. */
  String handler();

  /** Returns the item to work on, if the schedule has items. */
  Optional<String> item();

  /** Returns the instant that the run is for, however late it is. Use it in place of the clock. */
  Instant nominalTime();

  /** Returns the instant at which the run was meant to begin. */
  Instant scheduledTime();

  /** Returns the last instant before the time that the run stands for. */
  Instant windowStart();

  /** Returns the number of older instants that were merged into this run. */
  int mergedCount();

  /** Returns the number of this attempt, from 1. */
  int attempt();

  /** Returns the number of attempts that the schedule allows. */
  int maxAttempts();

  /**
   * Returns the key of the work. It is equal for all attempts, repairs and backfills of one period.
   * Guard effects with it.
   *
   * <p>A run for several periods has the key of the newest.
   */
  String periodKey();

  /** Returns the same as {@link #periodKey()}. */
  String idempotencyKey();

  /** Returns a number that is larger for every later attempt of the schedule. */
  long fencingToken();

  /** Returns true if the run was triggered. */
  boolean isManual();

  /** Returns true if the run makes up for an instant of the past. */
  boolean isBackfill();

  /** Returns the W3C header traceparent for the spans of this attempt, if the cluster traces. */
  Optional<String> traceParent();

  /** Returns a copy of the schedule's payload. A {@link TypedHandler} decodes it. */
  byte[] payload();

  /** Returns the values of the schedule's parameters. */
  Map<String, String> params();

  /** Returns the time that the attempt has from its start, and from each {@link #extend}. */
  Optional<Duration> timeout();

  /** Returns the output of the run. The cluster keeps its last 64 KiB. It needs no flush. */
  PrintWriter output();

  /**
   * Shows "[secret NAME]" in place of a value of 8 bytes or more, in the later output, notes and
   * failure of the run. Each line of a value counts by itself, so a shorter line stays visible.
   */
  void hide(String name, String value);

  /** Notes for people how far the run is. The note is cut to one line of 256 bytes. */
  void progress(String note);

  /** Starts the timeout again, because the work advances. The cluster limits the whole time. */
  void extend();

  /** Returns the cause for which the attempt was told to stop, if it was. */
  Optional<StopReason> stopReason();

  /**
   * Calls a listener once when the attempt is told to stop. Use it for work that an interrupt does
   * not end, such as a JDBC statement. It runs on a thread of the SDK, or at once on this thread if
   * the stop has already come.
   */
  void onStop(Consumer<StopReason> listener);
}
