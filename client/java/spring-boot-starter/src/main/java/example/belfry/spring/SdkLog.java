package example.belfry.spring;

import example.belfry.internal.Log;
import java.lang.System.Logger.Level;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Writes the SDK's log to SLF4J. Spring Boot's bridge from java.util.logging is gone once the JVM
 * begins to shut down, so it would lose the lines of the drain.
 */
final class SdkLog implements Log.Sink {
  private static final Logger LOG = LoggerFactory.getLogger(Log.NAME);

  private SdkLog() {}

  static void install() {
    Log.redirect(new SdkLog());
  }

  /** Adds the places of the settings that a refusal asks for. */
  static String inSpringTerms(String text) {
    if (text.contains("`formerly`") || text.contains("`remove`")) {
      return text
          + ". Write `formerly` in @BelfrySchedule, and `remove` as the property belfry.removed";
    }
    return text;
  }

  @Override
  public void write(Level level, String text, Throwable failure) {
    switch (level) {
      case ERROR -> LOG.error(inSpringTerms(text), failure);
      case WARNING -> LOG.warn(text, failure);
      case INFO -> LOG.info(text, failure);
      case ALL, TRACE, DEBUG, OFF -> LOG.debug(text, failure);
    }
  }
}
