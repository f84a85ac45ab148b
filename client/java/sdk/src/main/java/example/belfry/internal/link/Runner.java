package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import example.belfry.Handler;
import example.belfry.StopReason;
import example.belfry.internal.Nanos;
import example.belfry.internal.Threads;
import example.belfry.internal.attempt.Attempt;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledExecutorService;

/**
 * Starts and stops the code of attempts, on threads that the link does not need.
 *
 * <p>A thread that takes an attempt calls one more thread if others wait. So no attempt waits for
 * another one, and short handlers share a few threads. That also holds if the application's
 * executor blocks. The slots limit the threads.
 */
final class Runner {
  /** An attempt with its code. */
  record Start(Attempt attempt, Handler handler) {}

  private final Settings settings;
  private final ExecutorService pool;
  private final ScheduledExecutorService timer;
  private final Set<Attempt> open = ConcurrentHashMap.newKeySet();
  private final ThreadLocal<Boolean> isInHandler = new ThreadLocal<>();

  private final Queue<Start> waiting = new ArrayDeque<>();
  // A thread was called, and has not yet looked at the queue.
  private boolean isCalled;
  // One timer serves all attempts. A timer for each would wake a thread for each run.
  private Future<?> sweep;
  private long sweepAt;

  Runner(Settings settings, Threads threads) {
    this.settings = settings;
    pool = threads.pool("run");
    timer = threads.timer("timer");
  }

  /** Returns at once. */
  synchronized void launch(List<Start> starts) {
    for (Start start : starts) {
      open.add(start.attempt());
      waiting.add(start);
      sweepBy(start.attempt().deadline());
    }
    callThread();
  }

  void stop(Attempt attempt, StopReason reason, String detail) {
    attempt.stop(reason, detail, this::aside);
  }

  /** Tells all code to end. */
  void stopAll(StopReason reason) {
    open.forEach(attempt -> stop(attempt, reason, ""));
  }

  void forget(Attempt attempt) {
    open.remove(attempt);
  }

  /** Runs a short task of the SDK after a delay, unless the runner is closed by then. */
  void later(Duration delay, Runnable task) {
    var _ = timer.schedule(task, Nanos.of(delay), NANOSECONDS);
  }

  /** Runs a task that may block or run code of the application. */
  void aside(Runnable task) {
    try {
      pool.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      // The system has no thread left. After the close, the timer drops the task.
      later(Duration.ofSeconds(1), () -> aside(task));
    }
  }

  /** Returns true if this thread runs a handler of this runner. */
  boolean isInHandler() {
    return isInHandler.get() != null;
  }

  /** Lets the threads end. It interrupts no handler. */
  void close() {
    timer.shutdownNow();
    pool.shutdown();
  }

  private void callThread() {
    if (!isCalled && !waiting.isEmpty()) {
      isCalled = true;
      aside(this::work);
    }
  }

  private void work() {
    for (Start start = take(true); start != null; start = take(false)) {
      handOver(start);
    }
  }

  private synchronized Start take(boolean wasCalled) {
    if (wasCalled) {
      isCalled = false;
    }
    Start start = waiting.poll();
    callThread();
    return start;
  }

  private void handOver(Start start) {
    try {
      settings.executor().execute(() -> carryOut(start));
    } catch (RuntimeException | Error e) {
      start.attempt().withdraw("the handler got no thread: " + e);
    }
  }

  private void carryOut(Start start) {
    Thread thread = Thread.currentThread();
    ClassLoader former = thread.getContextClassLoader();
    thread.setContextClassLoader(settings.classLoader());
    isInHandler.set(true);
    try {
      start.attempt().carryOut(start.handler());
    } finally {
      isInHandler.remove();
      thread.setContextClassLoader(former);
    }
  }

  private synchronized void sweepBy(long deadline) {
    if (sweep != null && deadline - sweepAt >= 0) {
      return;
    }
    if (sweep != null) {
      sweep.cancel(false);
    }
    sweepAt = deadline;
    sweep = timer.schedule(this::stopLateAttempts, deadline - System.nanoTime(), NANOSECONDS);
  }

  private void stopLateAttempts() {
    synchronized (this) {
      // A sweep that was scheduled while this one began is covered by the scan below.
      if (sweep != null) {
        sweep.cancel(false);
      }
      sweep = null;
    }
    long now = System.nanoTime();
    long soonest = Nanos.FOREVER;
    for (Attempt attempt : open) {
      soonest = Math.min(soonest, attempt.expire(this::aside));
    }
    sweepBy(now + soonest);
  }
}
