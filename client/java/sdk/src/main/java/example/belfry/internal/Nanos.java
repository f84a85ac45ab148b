package example.belfry.internal;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;

/** Converts lengths of time for sums with {@link System#nanoTime}. No such sum overflows. */
public final class Nanos {
  /** A time that does not pass: 73 years. */
  public static final long FOREVER = Long.MAX_VALUE / 4;

  private Nanos() {}

  public static long of(Duration duration) {
    return Math.min(NANOSECONDS.convert(duration), FOREVER);
  }

  /** Reads an unsigned number of the contract. */
  public static long ofMillis(long millis) {
    return millis < 0 ? FOREVER : Math.min(MILLISECONDS.toNanos(millis), FOREVER);
  }

  /**
   * Returns the milliseconds until a deadline, and at least 1, because 0 means that none is set.
   */
  public static long millisUntil(long deadline) {
    return Math.max(1, NANOSECONDS.toMillis(deadline - System.nanoTime()));
  }
}
