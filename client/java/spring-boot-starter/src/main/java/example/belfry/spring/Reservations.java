package example.belfry.spring;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/** The timer that reserves left locks ahead of their instants. */
final class Reservations implements AutoCloseable {
  /** The timer looks at the wall clock at least this often, because that clock may be set. */
  private static final Duration SLEEP_MAX = Duration.ofSeconds(5);

  private final ScheduledThreadPoolExecutor timer;
  private volatile boolean isDraining;

  Reservations() {
    var threads = new CustomizableThreadFactory("belfry-lock-");
    threads.setDaemon(true);
    timer = new ScheduledThreadPoolExecutor(1, threads, new ThreadPoolExecutor.DiscardPolicy());
    timer.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
  }

  void start(List<LeftLock> locks) {
    locks.forEach(lock -> timer.execute(() -> reserve(lock)));
  }

  /**
   * Leaves each lock to the old replicas once its method has returned. Until then they must not
   * call the method too.
   */
  void drain() {
    isDraining = true;
  }

  /** Lets a reservation that has begun write its receipt. */
  @Override
  public void close() {
    timer.shutdown();
  }

  private void reserve(LeftLock lock) {
    if (isDraining && !lock.hasOpenRun()) {
      return;
    }
    lock.reserve(Instant.now())
        .ifPresent(next -> {
          long sleep =
              Math.min(Duration.between(Instant.now(), next).toMillis() + 1, SLEEP_MAX.toMillis());
          var _ = timer.schedule(() -> reserve(lock), sleep, TimeUnit.MILLISECONDS);
        });
  }
}
