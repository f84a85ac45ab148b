package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.availability.ApplicationAvailabilityBean;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationContext;
import org.springframework.context.event.EventListener;
import org.springframework.scheduling.annotation.Scheduled;

/** The executor connects when the application is ready. */
@ExtendWith(OutputCaptureExtension.class)
class ReadinessTest {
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
  void runnersAndListenersComeFirst() {
    try (var app = new App(App.Small.class, Job.class, Loading.class).on(node, "loading").start()) {
      assertThat(app.getBean(Loading.class).states)
          .containsExactly(BelfryExecutor.State.OFF, BelfryExecutor.State.OFF);
      Node.until(
          "it connects",
          () -> app.getBean(BelfryExecutor.class).state() == BelfryExecutor.State.CONNECTED);
    }
  }

  @Test
  void aReleaseWhoseRunnerFailsDeclaresNothing() {
    ApplicationRunner failing =
        arguments -> {
          throw new IllegalStateException("no customers");
        };
    App app =
        new App(App.Small.class, Job.class)
            .bean("runner", ApplicationRunner.class, failing)
            .on(node, "failing");
    assertThatThrownBy(app::start).hasMessageContaining("no customers");
    assertThatThrownBy(() -> node.schedule("failing.Job.work")).hasMessageContaining("NOT_FOUND");
  }

  @Test
  void aRefusedReleaseIsNeverReady() {
    var probe = new ApplicationAvailabilityBean();
    App app =
        new App(App.Small.class, Job.class)
            .bean("probe", ApplicationAvailabilityBean.class, probe)
            .on(node, "refused")
            .with("cron=0 0 0 L-30 * *");
    assertThatThrownBy(app::start).hasMessageContaining("Belfry refuses");
    assertThat(probe.getReadinessState()).isEqualTo(ReadinessState.REFUSING_TRAFFIC);
  }

  @Test
  void aRunnerThatStaysIsToldHowToGetRuns(CapturedOutput log) {
    new App(App.Small.class, Job.class, Staying.class)
        .bean("log", CapturedOutput.class, log)
        .on(node, "staying")
        .start()
        .close();
  }

  static class Job {
    @Scheduled(cron = "${cron:* * * * * *}", scheduler = "belfry")
    void work() {}
  }

  static class Loading implements ApplicationRunner {
    final List<BelfryExecutor.State> states = new CopyOnWriteArrayList<>();
    @Autowired BelfryExecutor executor;

    @Override
    public void run(ApplicationArguments arguments) {
      load();
    }

    @EventListener(ApplicationReadyEvent.class)
    void load() {
      states.add(executor.state());
    }
  }

  record Staying(ApplicationContext context, CapturedOutput log) implements ApplicationRunner {
    @Override
    public void run(ApplicationArguments arguments) {
      Node.until("it is warned", () -> log.getAll().contains("AvailabilityChangeEvent.publish"));
      AvailabilityChangeEvent.publish(context, ReadinessState.ACCEPTING_TRAFFIC);
      Node.until(
          "it connects",
          () -> context.getBean(BelfryExecutor.class).state() == BelfryExecutor.State.CONNECTED);
    }
  }
}
