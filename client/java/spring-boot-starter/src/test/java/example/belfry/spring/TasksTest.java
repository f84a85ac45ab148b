package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.Run;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A process calls a method only while Spring's own scheduler could. */
class TasksTest {
  private static Node node;

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    node = new Node(folder).start();
  }

  @AfterAll
  static void stop() {
    node.close();
  }

  @Test
  void aRunWaitsForTheInitialDelay() {
    var scheduler = new ThreadPoolTaskScheduler();
    SchedulingConfigurer own = registrar -> registrar.setScheduler(scheduler);
    try (var app =
        new App(App.Small.class, Delayed.class)
            .bean("own", SchedulingConfigurer.class, own)
            .on(node, "delay")
            .start()) {
      var calls = app.getBean(Delayed.class).calls;
      Node.until(
          "a run is offered",
          () ->
              calls.get() > 0
                  || node.runs("delay.Delayed.work").stream()
                      .anyMatch(run -> run.getMessage().contains("initialDelay")));
      assertThat(calls).hasValue(0);
      scheduler.setClock(Clock.offset(Clock.systemUTC(), Duration.ofHours(1)));
      Node.until("it is called", () -> calls.get() > 0);
    }
  }

  @Test
  void methodsOutliveARefreshOfSpringCloud() {
    try (var app =
        new App(App.Full.class, Rebound.class, Proxied.class).on(node, "cloud").start()) {
      app.getBean(ContextRefresher.class).refresh();
      app.getBean(ContextRefresher.class).refresh();
      assertThat(node.trigger("cloud.Rebound.work").getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThat(node.trigger("cloud.Proxied.work").getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThatThrownBy(() -> app.getAutowireCapableBeanFactory().createBean(Rebound.class))
          .hasMessageContaining("appears after Belfry's schedules were declared");
    }
  }

  @Test
  void aMethodThatIsOffIsCalledOnlyByATrigger() {
    String name = "off.Switched.work";
    switched("-").start().close();
    var on = switched("* * * * * *").start();
    try (on;
        var off = switched("-").start()) {
      var callsWhereOn = on.getBean(Switched.class).calls;
      var callsWhereOff = off.getBean(Switched.class).calls;
      int goal = callsWhereOn.get() + 2;
      Node.until("the other process has the runs", () -> callsWhereOn.get() >= goal);
      on.close();
      Node.until("it is off", () -> node.schedule(name).getStatus().getByHand());
      Node.until(
          "no run is open",
          () ->
              node.runs(name).stream()
                  .noneMatch(
                      run -> List.of(Run.State.DUE, Run.State.RUNNING).contains(run.getState())));
      assertThat(callsWhereOff).hasValue(0);
      assertThat(node.count(name, Run.State.SUCCEEDED)).isEqualTo(callsWhereOn.get());
      assertThat(node.trigger(name).getState()).isEqualTo(Run.State.SUCCEEDED);
      assertThat(callsWhereOff).hasValue(1);
    }
  }

  @Test
  void aRunThatWaitedForAMethodThatIsNowOffFails() {
    String name = "waited.Switched.work";
    new App(App.Small.class, Switched.class)
        .on(node, "waited")
        .with("cron=* * * * * *")
        .start()
        .close();
    Node.until("a run waits", () -> node.count(name, Run.State.DUE) > 0);
    Run waiting =
        node.runs(name).stream()
            .filter(run -> run.getState() == Run.State.DUE)
            .findAny()
            .orElseThrow();
    try (var off =
        new App(App.Small.class, Switched.class).on(node, "waited").with("cron=-").start()) {
      Run ended = node.ended(waiting);
      assertThat(ended.getState()).isEqualTo(Run.State.FAILED);
      assertThat(ended.getMessage()).contains("switched off");
      assertThat(off.getBean(Switched.class).calls).hasValue(0);
    }
  }

  private static App switched(String cron) {
    return new App(App.Small.class, Switched.class).on(node, "off").with("cron=" + cron);
  }

  static class Delayed {
    final AtomicInteger calls = new AtomicInteger();

    @Scheduled(fixedDelay = 1000, initialDelayString = "1h", scheduler = "belfry")
    void work() {
      calls.incrementAndGet();
    }
  }

  static class Switched {
    final AtomicInteger calls = new AtomicInteger();

    @BelfrySchedule(owesEach = true)
    @Scheduled(cron = "${cron}", scheduler = "belfry")
    void work() {
      calls.incrementAndGet();
    }
  }

  @ConfigurationProperties("rebound")
  static class Rebound {
    @Scheduled(cron = "0 0 0 29 2 *", scheduler = "belfry")
    public void work() {}
  }

  @ConfigurationProperties("proxied")
  static class Proxied {
    @Transactional
    @Scheduled(cron = "0 0 0 29 2 *", scheduler = "belfry")
    public void work() {
      assertThat(TransactionSynchronizationManager.isActualTransactionActive()).isTrue();
    }
  }
}
