package example.belfry.internal;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;

/** The SDK's log. It runs code of the application, so the link's thread never calls it. */
public final class Log {
  private static final Logger LOGGER = System.getLogger("example.belfry");

  private Log() {}

  /** Writes a line. The failure may be null. */
  public static void write(Level level, String text, Throwable failure) {
    LOGGER.log(level, text, failure);
  }
}
