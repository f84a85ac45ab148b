package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.AsyncAppender;
import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.encoder.PatternLayoutEncoder;
import ch.qos.logback.classic.filter.ThresholdFilter;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.LoggingEvent;
import ch.qos.logback.core.OutputStreamAppender;
import java.io.OutputStream;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class RunLogTest {
  private final LoggerContext context = new LoggerContext();
  private final Logger root = context.getLogger(Logger.ROOT_LOGGER_NAME);

  @Test
  void storesOnlyWhatTheApplicationWrites() {
    var warnings = new ThresholdFilter();
    warnings.setLevel("WARN");
    warnings.start();
    var async = new AsyncAppender();
    async.setContext(context);
    async.addFilter(warnings);
    async.addAppender(masking(new OutputStreamAppender<>()));
    root.addAppender(async);
    assertThat(stored(Level.WARN)).contains("WARN card ***");
    assertThat(stored(Level.INFO)).contains("");
  }

  @Test
  void followsNoAppenderOfOtherCode() {
    root.addAppender(masking(new OutputStreamAppender<>() {}));
    assertThat(stored(Level.WARN)).isEmpty();
  }

  private Optional<String> stored(Level level) {
    return RunLog.writtenBy(root, new LoggingEvent("", root, level, "card 4711", null, null));
  }

  private OutputStreamAppender<ILoggingEvent> masking(OutputStreamAppender<ILoggingEvent> it) {
    var encoder = new PatternLayoutEncoder();
    encoder.setContext(context);
    encoder.setPattern("%level %replace(%msg){'[0-9]+', '***'}");
    encoder.start();
    it.setContext(context);
    it.setEncoder(encoder);
    it.setOutputStream(OutputStream.nullOutputStream());
    it.start();
    return it;
  }
}
