package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.Semaphore;

/** Wakes one thread. Many signals before its next wait count as one. */
final class Signal {
  private final Semaphore permits = new Semaphore(0);

  void raise() {
    if (permits.availablePermits() == 0) {
      permits.release();
    }
  }

  /** Waits for a signal, or until the time is over. */
  void await(long nanos) throws InterruptedException {
    if (permits.tryAcquire(nanos, NANOSECONDS)) {
      permits.drainPermits();
    }
  }
}
