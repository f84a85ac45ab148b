package example.belfry.internal.attempt;

import belfry.v1.Completion;
import example.belfry.Handler;
import example.belfry.NotStartedException;
import example.belfry.StopReason;
import example.belfry.internal.Log;
import example.belfry.internal.Nanos;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * One attempt: its thread, its deadline, its output and its result. Any thread may use it. Times
 * are those of {@link System#nanoTime}.
 *
 * <ul>
 *   <li>ATTEMPT-1: it ends once, and its code does not start after that.
 *   <li>ATTEMPT-2: its thread is interrupted only while it runs the handler, and the interrupt is
 *       cleared before the thread does other work.
 *   <li>ATTEMPT-3: no code of the application runs under its monitor, which the link takes.
 * </ul>
 */
public final class Attempt {
  private static final int NOTE_BYTES_MAX = 256;

  /** The receiver of the result. */
  @FunctionalInterface
  public interface Reporter {
    /** Takes the result. The failure is null if the handler has returned. */
    void ended(Attempt attempt, Completion.Builder completion, Throwable failure);
  }

  private final Offer offer;
  private final long token;
  private final long longestNanos;
  private final Reporter reporter;
  private final long timeoutNanos;
  private final RunOutput output = new RunOutput();

  // An interrupt closes the channel that the thread reads, which may block. So it has its own lock.
  private final Object interruption = new Object();
  private Thread thread;

  private boolean isClaimed;
  private boolean hasEnded;
  private long beganAt;
  private long deadline;
  private boolean isExtended;
  private Ending.Stop stop;
  private List<Consumer<StopReason>> listeners = List.of();
  private volatile String note = "";

  /** Makes an attempt that may wait for a thread as long as it may run. */
  public Attempt(Offer offer, long token, long longestNanos, Reporter reporter) {
    this.offer = offer;
    this.token = token;
    this.longestNanos = longestNanos;
    this.reporter = reporter;
    long millis = offer.grant().getAttemptTimeoutMs();
    timeoutNanos = millis == 0 ? Nanos.FOREVER : Nanos.ofMillis(millis);
    deadline = System.nanoTime() + timeoutNanos;
  }

  /** Runs the handler on this thread and reports its end, unless the attempt was withdrawn. */
  public void carryOut(Handler handler) {
    synchronized (interruption) {
      if (!claim()) {
        return;
      }
      thread = Thread.currentThread();
      Thread.interrupted();
    }
    Throwable failure = null;
    try {
      handler.handle(new OfferedRun(offer, token, this));
    } catch (Throwable thrown) {
      failure = thrown;
    }
    synchronized (interruption) {
      thread = null;
      Thread.interrupted();
    }
    finish(failure);
  }

  /** Ends the attempt as not started, unless its code has begun. */
  public void withdraw(String why) {
    if (claim()) {
      finish(new NotStartedException(why));
    }
  }

  /**
   * Tells the code to end. The first cause counts, except that a cancel goes before the end of the
   * grace period. The interrupt and the listeners run as one task of the executor.
   */
  public void stop(StopReason reason, String detail, Executor executor) {
    List<Consumer<StopReason>> waiting;
    synchronized (this) {
      if (stop != null
          && stop.reason() == StopReason.GRACE_OVER
          && reason == StopReason.CANCELLED) {
        stop = new Ending.Stop(reason, detail);
      }
      if (stop != null || hasEnded) {
        return;
      }
      stop = new Ending.Stop(reason, detail);
      waiting = listeners;
      listeners = List.of();
    }
    executor.execute(() -> {
      withdraw("the handler had no thread yet");
      synchronized (interruption) {
        if (thread != null) {
          thread.interrupt();
        }
      }
      waiting.forEach(listener -> tell(listener, reason));
    });
  }

  /** Stops the attempt if its time is over. Returns the time until it must be asked again. */
  public long expire(Executor executor) {
    long left = deadline() - System.nanoTime();
    if (left > 0) {
      return left;
    }
    stop(StopReason.TIMED_OUT, "", executor);
    return Nanos.FOREVER;
  }

  /** Returns the deadline, which only moves later. */
  public synchronized long deadline() {
    return deadline;
  }

  /** Returns the deadline if the handler has extended it. */
  public synchronized OptionalLong extendedTo() {
    return isExtended ? OptionalLong.of(deadline) : OptionalLong.empty();
  }

  public String note() {
    return note;
  }

  public RunOutput output() {
    return output;
  }

  void progress(String text) {
    note = Texts.cut(output.masked(text).replaceAll("\\p{Cc}+", " ").strip(), NOTE_BYTES_MAX);
  }

  /** Moves the deadline to one timeout from now (EXTEND-1), within the longest time (EXTEND-2). */
  synchronized void extend() {
    long wanted = beganAt + Math.min(System.nanoTime() - beganAt + timeoutNanos, longestNanos);
    if (stop == null && wanted - deadline > 0) {
      deadline = wanted;
      isExtended = true;
    }
  }

  synchronized Optional<StopReason> stopReason() {
    return Optional.ofNullable(stop).map(Ending.Stop::reason);
  }

  void onStop(Consumer<StopReason> listener) {
    StopReason reason;
    synchronized (this) {
      if (stop == null) {
        if (listeners.isEmpty()) {
          listeners = new ArrayList<>();
        }
        listeners.add(listener);
        return;
      }
      reason = stop.reason();
    }
    tell(listener, reason);
  }

  /**
   * Starts the timeout (TIMEOUT-1). Returns true for the first caller, who must end the attempt.
   */
  private synchronized boolean claim() {
    if (isClaimed) {
      return false;
    }
    isClaimed = true;
    beganAt = System.nanoTime();
    deadline = beganAt + timeoutNanos;
    return true;
  }

  private void finish(Throwable failure) {
    Ending.Stop told;
    synchronized (this) {
      hasEnded = true;
      told = stop;
    }
    Ending ending = Ending.of(failure);
    Completion.Builder completion = ending.completion(told);
    if (failure != null) {
      output.writer().print(ending.trace());
    }
    output.finish(completion);
    reporter.ended(this, completion, failure);
  }

  private void tell(Consumer<StopReason> listener, StopReason reason) {
    try {
      listener.accept(reason);
    } catch (RuntimeException | Error e) {
      Log.write(Level.WARNING, "a stop listener of " + offer.own().getRun() + " has failed", e);
    }
  }
}
