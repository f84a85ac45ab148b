package example.belfry.spring;

import example.belfry.Handler;
import example.belfry.Run;
import java.time.Clock;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Optional;
import org.slf4j.MDC;

/** The run that this thread carries out. Threads that the method starts do not inherit it. */
public final class BelfryRun {
  private static final ThreadLocal<Run> CURRENT = new ThreadLocal<>();

  private BelfryRun() {}

  /** Returns the run, or nothing if Belfry has not called the method, as in a unit test. */
  public static Optional<Run> current() {
    return Optional.ofNullable(CURRENT.get());
  }

  /**
   * Returns a clock in the JVM's zone that stands still at the nominal time of the current run.
   * Outside a run it is the system clock.
   */
  public static Clock clock() {
    return new RunClock(ZoneId.systemDefault());
  }

  /** Returns a handler that makes its run the current one, and puts it into the logging context. */
  public static Handler around(Handler handler) {
    return run -> {
      CURRENT.set(run);
      try (var schedule = MDC.putCloseable("belfry.schedule", run.schedule());
          var name = MDC.putCloseable("belfry.run", run.name());
          var attempt = MDC.putCloseable("belfry.attempt", Integer.toString(run.attempt()))) {
        handler.handle(run);
      } finally {
        CURRENT.remove();
      }
    };
  }

  private static final class RunClock extends Clock {
    private final ZoneId zone;

    RunClock(ZoneId zone) {
      this.zone = zone;
    }

    @Override
    public Instant instant() {
      return current().map(Run::nominalTime).orElseGet(Instant::now);
    }

    @Override
    public ZoneId getZone() {
      return zone;
    }

    @Override
    public Clock withZone(ZoneId other) {
      return new RunClock(other);
    }
  }
}
