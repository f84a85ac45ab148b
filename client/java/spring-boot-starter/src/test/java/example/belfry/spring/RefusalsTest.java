package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.annotation.Scope;
import org.springframework.scheduling.SchedulingAwareRunnable;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import reactor.core.publisher.Mono;

/** Each mistake fails the start before anything is declared. */
class RefusalsTest {
  static Stream<Arguments> mistakes() {
    return Stream.of(
        arguments(Fast.class, "Fast.work(): its interval is under a second"),
        arguments(Once.class, "Once.work(): it is a one-time task"),
        arguments(Prototype.class, "is no singleton"),
        arguments(Asynchronous.class, "Asynchronous.work(): it is @Async"),
        arguments(AsynchronousClass.class, "AsynchronousClass.work(): it is @Async"),
        arguments(Later.class, "Later.work(): it returns a Future"),
        arguments(Inherited.class, "Generic.work(): it returns a Future"),
        arguments(Several.class, "Several.work(): it returns a Future"),
        arguments(OwnAsync.class, "OwnAsync.work(): @EnableAsync moves it to another thread"),
        arguments(Reactive.class, "Reactive.work(): it returns a Mono"),
        arguments(TwoZones.class, "different zones"),
        arguments(OddZone.class, "has no IANA name"),
        arguments(DelayAndCron.class, "a fixedDelay cannot be combined"),
        arguments(OneName.class, "both have a schedule same"),
        arguments(BadName.class, "the name a/b is not"),
        arguments(
            Forgotten.class,
            "Forgotten.work(): it has @BelfrySchedule, but would run in every replica"),
        arguments(OwnTrigger.class, "which is no @Scheduled method"));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aMistakeIsNamed(Class<?> bean, String message) {
    check(new App(App.Small.class, bean).with("spring.application.name=shop"), message);
  }

  @Test
  void schedulingMustBeOn() {
    check(
        new App(WithoutScheduling.class, Fine.class).with("spring.application.name=shop"),
        "Add @EnableScheduling");
  }

  @Test
  void theApplicationNeedsAName() {
    check(new App(App.Small.class, Fine.class), "Set spring.application.name");
  }

  private static void check(App app, String message) {
    app.with(
        "belfry.enabled-in-tests=true",
        "belfry.endpoint=" + Node.reserveAddress(),
        "logging.level.root=off");
    assertThatThrownBy(() -> app.start().close()).hasMessageContaining(message);
  }

  @ImportAutoConfiguration(BelfryAutoConfiguration.class)
  static class WithoutScheduling {}

  static class Fine {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}
  }

  static class Fast {
    @Scheduled(fixedRateString = "500ms", scheduler = "belfry")
    void work() {}
  }

  static class Once {
    @Scheduled(initialDelay = 5000, scheduler = "belfry")
    void work() {}
  }

  @Scope("prototype")
  static class Prototype extends Fine {}

  static class Asynchronous {
    @Async
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}
  }

  @Async
  static class AsynchronousClass {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}
  }

  static class Later {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    Future<String> work() {
      return new CompletableFuture<>();
    }
  }

  static class Generic<T> {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    T work() {
      return null;
    }
  }

  static class Inherited extends Generic<Future<String>> {}

  static class Several {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    List<Future<String>> work() {
      return List.of();
    }
  }

  @Retention(RetentionPolicy.RUNTIME)
  @interface Background {}

  @EnableAsync(annotation = Background.class)
  static class OwnAsync {
    @Background
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}
  }

  static class Reactive {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    Mono<String> work() {
      return Mono.empty();
    }
  }

  static class TwoZones {
    @Scheduled(cron = "@daily", zone = "Asia/Tokyo", scheduler = "belfry")
    @Scheduled(cron = "@daily", zone = "Europe/Berlin", scheduler = "belfry")
    void work() {}
  }

  static class OddZone {
    @Scheduled(cron = "@daily", zone = "GMT+05:30", scheduler = "belfry")
    void work() {}
  }

  static class DelayAndCron {
    @Scheduled(cron = "@daily", scheduler = "belfry")
    @Scheduled(fixedDelay = 5000, scheduler = "belfry")
    void work() {}
  }

  static class OneName {
    @BelfrySchedule(name = "same")
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}

    @BelfrySchedule(name = "same")
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void more() {}
  }

  static class BadName {
    @BelfrySchedule(name = "a/b")
    @Scheduled(cron = "@daily", scheduler = "belfry")
    void work() {}
  }

  static class Forgotten {
    @BelfrySchedule(retries = 3)
    @Scheduled(cron = "@daily")
    void work() {}
  }

  static class OwnTrigger implements SchedulingConfigurer, SchedulingAwareRunnable {
    @Override
    public void configureTasks(ScheduledTaskRegistrar registrar) {
      registrar.addTriggerTask(this, context -> null);
    }

    @Override
    public String getQualifier() {
      return "belfry";
    }

    @Override
    public void run() {}
  }
}
