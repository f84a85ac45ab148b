package example.belfry.spring;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.ThrowableProxyUtil;
import ch.qos.logback.core.UnsynchronizedAppenderBase;
import java.io.PrintWriter;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.SmartInitializingSingleton;

/** Copies what a run's thread logs through Logback into the output of that run. */
final class RunLog extends UnsynchronizedAppenderBase<ILoggingEvent>
    implements SmartInitializingSingleton, DisposableBean {
  private static final String NAME = "belfry";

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
          output.println(event.getLevel() + " " + event.getFormattedMessage());
          if (event.getThrowableProxy() != null) {
            output.print(ThrowableProxyUtil.asString(event.getThrowableProxy()));
          }
          output.flush();
        });
  }
}
