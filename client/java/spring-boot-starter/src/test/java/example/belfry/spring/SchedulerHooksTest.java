package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.task.ThreadPoolTaskSchedulerCustomizer;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The start names the hooks of the application's scheduler that runs do not pass. */
@ExtendWith(OutputCaptureExtension.class)
class SchedulerHooksTest {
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
  void theHooksOfASchedulerBeanAreNamed(CapturedOutput log) {
    var own = new ThreadPoolTaskScheduler();
    own.setErrorHandler(failure -> {});
    own.setTaskDecorator(task -> task);
    app().bean("own", ThreadPoolTaskScheduler.class, own).start().close();
    assertThat(log).contains("without its ErrorHandler, its TaskDecorator.");
  }

  @Test
  void aHookOnTheSchedulerOfBootIsNamed(CapturedOutput log) {
    app()
        .bean(
            "own", ThreadPoolTaskSchedulerCustomizer.class, it -> it.setErrorHandler(failure -> {}))
        .start()
        .close();
    assertThat(log).contains("without its ErrorHandler.");
  }

  @Test
  void anExecutorOfAConfigurerIsNamed(CapturedOutput log) {
    var own = new ScheduledThreadPoolExecutor(1) {};
    app().bean("own", SchedulingConfigurer.class, it -> it.setScheduler(own)).start().close();
    assertThat(log).contains("without the code of " + own.getClass().getName());
  }

  @Test
  void aDecoratorBeanNeedsNoWarning(CapturedOutput log) {
    app().bean("own", TaskDecorator.class, task -> task).start().close();
    assertThat(log).doesNotContain("the application's scheduler");
  }

  private static App app() {
    return new App(App.Small.class, RefusalsTest.Fine.class)
        .on(node, "hooks")
        .with("logging.level.root=info");
  }
}
