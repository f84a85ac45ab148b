package example.belfry.internal;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;

/**
 * The SDK's log. It runs code of the application, so the link's thread never calls it.
 *
 * <p>The system's logger writes to java.util.logging, which removes its handlers as soon as the JVM
 * begins to shut down. A drain lasts longer than that, so its warnings go to stderr.
 */
public final class Log {
  /** The name of the logger. */
  public static final String NAME = "example.belfry";

  private static final Logger LOGGER = System.getLogger(NAME);
  private static volatile Sink sink = Log::writeToSystem;

  private Log() {}

  /** The receiver of lines. */
  @FunctionalInterface
  public interface Sink {
    /** Writes a line. The failure may be null. */
    void write(Level level, String text, Throwable failure);
  }

  /** Sends all lines to another logging library. The Spring Boot starter calls it. */
  public static void redirect(Sink other) {
    sink = other;
  }

  /** Writes a line. The failure may be null. */
  public static void write(Level level, String text, Throwable failure) {
    sink.write(level, text, failure);
  }

  private static void writeToSystem(Level level, String text, Throwable failure) {
    LOGGER.log(level, text, failure);
    if (level.getSeverity() >= Level.WARNING.getSeverity()
        && java.util.logging.Logger.getLogger("").getHandlers().length == 0
        && isShuttingDown()) {
      System.err.println(level + " " + NAME + ": " + text);
    }
  }

  private static boolean isShuttingDown() {
    try {
      // The JVM refuses any change of its hooks during a shutdown.
      Runtime.getRuntime().removeShutdownHook(new Thread(() -> {}));
      return false;
    } catch (IllegalStateException expected) {
      return true;
    }
  }
}
