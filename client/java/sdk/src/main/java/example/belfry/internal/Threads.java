package example.belfry.internal;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicInteger;

/** Makes the daemon threads of one owner, and waits for their end. */
public final class Threads {
  // A schedule that fires each minute keeps its thread.
  private static final long IDLE_SECONDS = 90;

  private final Set<Thread> all = Collections.newSetFromMap(new WeakHashMap<>());

  /** Returns a factory whose threads inherit nothing from the thread that happens to need them. */
  public ThreadFactory named(String role) {
    AtomicInteger count = new AtomicInteger();
    return task -> {
      Thread thread =
          new Thread(null, task, "belfry-" + role + "-" + count.incrementAndGet(), 0, false);
      thread.setDaemon(true);
      thread.setContextClassLoader(Threads.class.getClassLoader());
      synchronized (all) {
        all.add(thread);
      }
      return thread;
    };
  }

  /** Returns a pool with a thread for each task. Its users limit their tasks. */
  public ExecutorService pool(String role) {
    return new ThreadPoolExecutor(
        0, Integer.MAX_VALUE, IDLE_SECONDS, SECONDS, new SynchronousQueue<>(), named(role));
  }

  /** Returns a timer that drops the tasks which come after its shutdown. */
  public ScheduledExecutorService timer(String role) {
    ScheduledThreadPoolExecutor timer =
        new ScheduledThreadPoolExecutor(1, named(role), new ThreadPoolExecutor.DiscardPolicy());
    timer.setRemoveOnCancelPolicy(true);
    return timer;
  }

  /** Waits for the end of all threads but this one, within one limit. */
  public void join(Duration limit) {
    long end = System.nanoTime() + limit.toNanos();
    List<Thread> threads;
    synchronized (all) {
      threads = List.copyOf(all);
    }
    threads.forEach(thread -> join(thread, end));
  }

  /** Waits for another thread until a time of {@link System#nanoTime}, and keeps an interrupt. */
  public static void join(Thread thread, long end) {
    boolean wasInterrupted = false;
    while (!thread.equals(Thread.currentThread())
        && thread.isAlive()
        && end - System.nanoTime() > 0) {
      try {
        NANOSECONDS.timedJoin(thread, end - System.nanoTime());
      } catch (InterruptedException e) {
        wasInterrupted = true;
      }
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
