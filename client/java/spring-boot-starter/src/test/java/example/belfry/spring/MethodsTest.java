package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Owes;
import belfry.v1.Run;
import belfry.v1.UnknownOutcomePolicy;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import example.belfry.BelfryClient;
import example.belfry.ResultUnknownException;
import example.belfry.Target;
import io.micrometer.core.instrument.MeterRegistry;
import java.io.IOException;
import java.lang.reflect.UndeclaredThrowableException;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;
import org.slf4j.MDC;
import org.slf4j.bridge.SLF4JBridgeHandler;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.task.TaskDecorator;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.config.ScheduledTask;
import org.springframework.scheduling.config.ScheduledTaskHolder;
import org.springframework.scheduling.config.TaskExecutionOutcome;
import org.springframework.transaction.annotation.Transactional;

/** One application with methods of all kinds, on a real node. */
class MethodsTest {
  private static final String NEVER_SOON = "0 0 0 29 2 *";
  private static final Map<String, Object> SEEN = new ConcurrentHashMap<>();
  private static final Clock OWN_CLOCK = Clock.fixed(Instant.EPOCH, ZoneOffset.UTC);
  private static Node node;
  private static ConfigurableApplicationContext app;

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    node = new Node(folder).start();
    app =
        new App(App.Full.class, Jobs.class, Sleepy.class, Beans.class)
            .on(node, "shop")
            .with("rate=2", "where=belfry")
            .start();
    Node.until(
        "it is connected",
        () -> app.getBean(BelfryExecutor.class).state() == BelfryExecutor.State.CONNECTED);
  }

  @AfterAll
  static void stop() {
    try (Node last = node) {
      app.close();
    }
  }

  @Test
  void annotationsBecomeTimings() {
    var twice = node.schedule("shop.Jobs.twice").getTiming();
    assertThat(twice.getIncludeCount()).isEqualTo(2);
    assertThat(twice.getTimeZone()).isEqualTo("Etc/GMT-8");
    assertThat(node.schedule("shop.Jobs.fail").getTiming().getTimeZone())
        .matches(zone -> ZoneId.of(zone).getRules().equals(ZoneId.systemDefault().getRules()));
    assertThat(
            node.schedule("shop.Jobs.rate")
                .getTiming()
                .getInclude(0)
                .getInterval()
                .getEvery()
                .getSeconds())
        .isEqualTo(7200);
    assertThat(
            node.schedule("poll").getTiming().getInclude(0).getFixedDelay().getDelay().getSeconds())
        .isEqualTo(1);
    Node.until("the poller runs twice", () -> node.count("poll", Run.State.SUCCEEDED) >= 2);
  }

  @Test
  void settingsBecomePolicies() {
    var plain = node.schedule("shop.Jobs.fail");
    assertThat(plain.getPolicies().getAttemptTimeout().getSeconds()).isEqualTo(30 * 86400);
    assertThat(node.schedule("poll").getPolicies().getUnknownOutcomePolicy())
        .isEqualTo(UnknownOutcomePolicy.UNKNOWN_OUTCOME_POLICY_FAIL);
    var rate = node.schedule("shop.Jobs.rate");
    assertThat(rate.getPolicies().getRetry().getMaxAttempts()).isEqualTo(4);
    assertThat(rate.getPolicies().getUnknownOutcomePolicy())
        .isEqualTo(UnknownOutcomePolicy.UNKNOWN_OUTCOME_POLICY_RETRY);
    assertThat(rate.getLiveness().getOwes()).isEqualTo(Owes.OWES_EACH);
  }

  @Test
  void anExceptionFailsTheRunAndRollsBackItsTransaction() {
    var database = app.getBean(JdbcTemplate.class);
    database.execute("create table payments (amount int)");
    Run run = node.trigger("shop.Jobs.fail");
    assertThat(run.getState()).isEqualTo(Run.State.FAILED);
    assertThat(run.getMessage()).contains("the bank is closed");
    assertThat(database.queryForObject("select count(*) from payments", Integer.class)).isZero();
    assertThat(task("fail").getTask().getLastExecutionOutcome().status())
        .isEqualTo(TaskExecutionOutcome.Status.ERROR);
    assertThat(task("fail").nextExecution()).isAfter(Instant.now());
    var timer =
        app.getBean(MeterRegistry.class)
            .get("tasks.scheduled.execution")
            .tags("code.function", "fail", "outcome", "ERROR")
            .timer();
    assertThat(timer.count()).isOne();
  }

  @Test
  void aMarkReachesTheCluster() {
    assertThat(node.trigger("shop.Jobs.doubt").getState()).isEqualTo(Run.State.UNKNOWN);
  }

  @Test
  void anExceptionWithoutItsCauseIsNoSuccess() {
    assertThat(node.trigger("shop.Jobs.hollow").getState()).isEqualTo(Run.State.FAILED);
  }

  @Test
  void theSdkLogsWithoutTheHandlersThatAShutdownRemoves() {
    var lines = new CopyOnWriteArrayList<String>();
    var appender =
        new AppenderBase<ILoggingEvent>() {
          @Override
          protected void append(ILoggingEvent event) {
            lines.add(event.getLevel() + " " + event.getFormattedMessage());
          }
        };
    appender.start();
    var logger = (Logger) LoggerFactory.getLogger("example.belfry");
    logger.addAppender(appender);
    SLF4JBridgeHandler.uninstall();
    try {
      String line = "ERROR " + node.trigger("shop.Jobs.doubt").getName();
      Node.until("the run is logged", () -> lines.stream().anyMatch(it -> it.startsWith(line)));
    } finally {
      SLF4JBridgeHandler.install();
      logger.detachAppender(appender);
    }
  }

  @Test
  void aTimeoutInterruptsTheMethod() {
    assertThat(node.trigger("shop.Jobs.hang").getState()).isEqualTo(Run.State.TIMED_OUT);
  }

  @Test
  void aSwallowedInterruptIsNoSuccess() {
    assertThat(node.trigger("shop.Jobs.swallow").getState()).isEqualTo(Run.State.UNKNOWN);
  }

  @Test
  void aMethodKnowsItsRun() {
    Run run = node.trigger("shop.Jobs.twice");
    var time = run.getNominalTime();
    Instant nominal = Instant.ofEpochSecond(time.getSeconds(), time.getNanos());
    assertThat(SEEN)
        .containsEntry("time", nominal)
        .containsEntry("run", run.getName())
        .containsEntry("mdc", run.getName())
        .containsEntry("tenant", "all");
    assertThat(run.getOutputTail().toStringUtf8()).containsPattern("WARN.* paid 12 invoices");
    assertThat(BelfryRun.current()).isEmpty();
  }

  @Test
  void theApplicationKeepsItsOwnBeans() {
    assertThat(app.getBean(Clock.class)).isSameAs(OWN_CLOCK);
    assertThat(app.getBeanNamesForType(TaskScheduler.class)).containsExactly("taskScheduler");
    assertThat(app.containsBean("applicationTaskExecutor")).isTrue();
    Node.until("the local method runs", () -> SEEN.containsKey("local"));
    assertThat((String) SEEN.get("local")).startsWith("scheduling-");
  }

  @Test
  void eachBeanOfAClassHasItsSchedule() {
    node.trigger("shop.south.sync");
    assertThat(SEEN).containsKey("south").doesNotContainKey("north");
    node.trigger("shop.north.sync");
    assertThat(SEEN).containsKey("north");
  }

  @Test
  void aLazyBeanIsDeclared() {
    assertThat(node.trigger("shop.Sleepy.work").getState()).isEqualTo(Run.State.SUCCEEDED);
  }

  @Test
  void aReminderReachesItsHandler() {
    app.getBean(BelfryClient.class)
        .remind("trial-4711", Instant.now().plusSeconds(1), Target.of("end-trial"));
    Node.until("the reminder runs", () -> "trial-4711".equals(SEEN.get("reminder")));
  }

  @Test
  void theConnectionIsMeasured() {
    assertThat(app.getBean(MeterRegistry.class).get("belfry.connected").gauge().value()).isOne();
  }

  private static ScheduledTask task(String method) {
    return app.getBean(ScheduledTaskHolder.class).getScheduledTasks().stream()
        .filter(it -> it.toString().endsWith("." + method))
        .findAny()
        .orElseThrow();
  }

  static class Jobs {
    @Autowired JdbcTemplate database;

    @Autowired
    @Qualifier("belfryClock")
    Clock clock;

    @Transactional(rollbackFor = IOException.class)
    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    public void fail() throws IOException {
      database.update("insert into payments values (5)");
      throw new IOException("the bank is closed");
    }

    @Scheduled(cron = NEVER_SOON, zone = "GMT+8", scheduler = "belfry")
    @Scheduled(cron = "0 0 12 29 2 *", zone = "GMT+8", scheduler = "belfry")
    public void twice() {
      SEEN.put("time", clock.instant());
      SEEN.put("run", BelfryRun.current().orElseThrow().name());
      SEEN.put("mdc", MDC.get("belfry.run"));
      SEEN.put("tenant", MDC.get("tenant"));
      LoggerFactory.getLogger(Jobs.class).warn("paid {} invoices", 12);
    }

    @BelfrySchedule(retries = 3, owesEach = true, safeToRepeat = true)
    @Scheduled(
        fixedRateString = "${rate}",
        initialDelay = 1,
        timeUnit = TimeUnit.HOURS,
        scheduler = "${where}")
    public void rate() {}

    @BelfrySchedule(name = "poll", safeToRepeat = true)
    @Scheduled(fixedDelay = 1000, scheduler = "belfry")
    public void poll() {}

    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    public void doubt() {
      throw new ResultUnknownException("the bank has not answered");
    }

    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    public void hollow() {
      throw new UndeclaredThrowableException(null);
    }

    @BelfrySchedule(timeout = "1s")
    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    public void hang() throws InterruptedException {
      new CountDownLatch(1).await();
    }

    @BelfrySchedule(timeout = "1s")
    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    public void swallow() {
      try {
        hang();
      } catch (InterruptedException interrupt) {
        Thread.currentThread().interrupt();
      }
    }

    @Scheduled(fixedRate = 500)
    public void local() {
      SEEN.put("local", Thread.currentThread().getName());
    }
  }

  @Lazy
  @EnableAsync
  static class Sleepy {
    /** Only this method is asynchronous, so the other one is not refused. */
    @Async
    void other() {}

    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    void work() {}
  }

  record Region(String name) {
    @Scheduled(cron = NEVER_SOON, scheduler = "belfry")
    void sync() {
      SEEN.put(name, true);
    }
  }

  static class Beans {
    @Bean
    Region north() {
      return new Region("north");
    }

    @Bean
    Region south() {
      return new Region("south");
    }

    @Bean
    Clock clock() {
      return OWN_CLOCK;
    }

    @Bean
    TaskDecorator tenant() {
      return task ->
          () -> {
            try (var tenant = MDC.putCloseable("tenant", "all")) {
              task.run();
            }
          };
    }

    @Bean
    BelfryCustomizer reminders() {
      return belfry -> belfry.handler("end-trial", run -> SEEN.put("reminder", run.schedule()));
    }
  }
}
