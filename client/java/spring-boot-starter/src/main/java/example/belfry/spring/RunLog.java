package example.belfry.spring;

import ch.qos.logback.classic.AsyncAppender;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.ThrowableProxyUtil;
import ch.qos.logback.core.Appender;
import ch.qos.logback.core.OutputStreamAppender;
import ch.qos.logback.core.UnsynchronizedAppenderBase;
import ch.qos.logback.core.spi.AppenderAttachable;
import ch.qos.logback.core.spi.FilterReply;
import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.Optional;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.SmartInitializingSingleton;

/**
 * Copies what a run's thread logs through Logback into the output of that run. It has the filters
 * and the encoder of the application's first appender, so it stores nothing that those hide.
 */
final class RunLog extends UnsynchronizedAppenderBase<ILoggingEvent>
    implements SmartInitializingSingleton, DisposableBean {
  private static final String NAME = "belfry";

  private final boolean isAsked;

  /** If it is asked for, it stores plain messages where it cannot follow an appender. */
  RunLog(boolean isAsked) {
    this.isAsked = isAsked;
  }

  @Override
  public void afterSingletonsInstantiated() {
    // Contexts in one JVM share the root logger, and one appender serves them all.
    if (LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME) instanceof Logger root
        && root.getAppender(NAME) == null) {
      setName(NAME);
      setContext(root.getLoggerContext());
      start();
      root.addAppender(this);
    }
  }

  @Override
  public void destroy() {
    if (LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME) instanceof Logger root) {
      root.detachAppender(this);
    }
  }

  @Override
  protected void append(ILoggingEvent event) {
    BelfryRun.current()
        .ifPresent(run -> {
          PrintWriter output = run.output();
          var root = (Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME);
          output.print(writtenBy(root, event).orElseGet(() -> isAsked ? plain(event) : ""));
          output.flush();
        });
  }

  /**
   * Gives the text that the first of Logback's own appenders writes. Others may mask in any way.
   */
  static Optional<String> writtenBy(
      AppenderAttachable<ILoggingEvent> appenders, ILoggingEvent event) {
    for (Iterator<Appender<ILoggingEvent>> all = appenders.iteratorForAppenders();
        all.hasNext(); ) {
      Appender<ILoggingEvent> appender = all.next();
      if (!appender.getClass().getName().startsWith("ch.qos.logback.")) {
        continue;
      }
      Optional<String> text =
          switch (appender) {
            case AsyncAppender async -> writtenBy(async, event);
            case OutputStreamAppender<ILoggingEvent> stream when stream.isStarted() ->
                Optional.of(new String(stream.getEncoder().encode(event), StandardCharsets.UTF_8));
            default -> Optional.empty();
          };
      if (text.isPresent()) {
        return appender.getFilterChainDecision(event) == FilterReply.DENY ? Optional.of("") : text;
      }
    }
    return Optional.empty();
  }

  private static String plain(ILoggingEvent event) {
    String failure = ThrowableProxyUtil.asString(event.getThrowableProxy());
    return event.getLevel() + " " + event.getFormattedMessage() + System.lineSeparator() + failure;
  }
}
