package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Run;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Scheduled;

/** ShedLock skips a bean that a run calls. */
class RefusedLocksTest {
  private static Node node;

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    node = new Node(folder).start();
  }

  @AfterAll
  static void stop() {
    node.close();
  }

  @ParameterizedTest
  @ValueSource(classes = {ByClass.class, ByLambda.class})
  void aSkippedCallIsNoSuccess(Class<?> provider) throws Exception {
    String name = provider.getSimpleName();
    try (var app =
        new App(App.Small.class, provider, Billing.class, Invoices.class).on(node, name).start()) {
      assertThat(node.trigger(name + ".Billing.bill").getState()).isEqualTo(Run.State.SUCCEEDED);
      Run skipped = node.trigger(name + ".Billing.bill");
      assertThat(skipped.getState()).isEqualTo(Run.State.UNKNOWN);
      assertThat(skipped.getMessage()).contains("the lock invoices");
      assertThat(node.trigger(name + ".Billing.bill").getState()).isEqualTo(Run.State.SUCCEEDED);

      node.run("schedule", "create", name, "--handler=remind", "--at=2099-01-01T00:00:00Z");
      assertThat(node.trigger(name).getState()).isEqualTo(Run.State.UNKNOWN);
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {ByClass.class, Final.class})
  void aProviderKeepsItsType(Class<?> provider) {
    try (var app = new App(App.Small.class, provider).on(node, "types").start()) {
      assertThat(app.getBean(LockProvider.class)).isInstanceOf(provider);
    }
  }

  /** Refuses every second lock. */
  static class ByClass implements LockProvider {
    private final AtomicInteger calls = new AtomicInteger();

    @Override
    public Optional<SimpleLock> lock(LockConfiguration wanted) {
      return calls.incrementAndGet() % 2 == 0 ? Optional.empty() : Optional.of(() -> {});
    }
  }

  static final class Final extends ByClass {}

  static class ByLambda {
    @Bean
    LockProvider locks() {
      var locks = new ByClass();
      return wanted -> locks.lock(wanted);
    }
  }

  static class Invoices {
    @SchedulerLock(name = "invoices")
    public void write() {}
  }

  @EnableSchedulerLock(defaultLockAtMostFor = "10m")
  static class Billing {
    @Autowired Invoices invoices;

    @Scheduled(cron = "0 0 0 29 2 *", scheduler = "belfry")
    void bill() {
      invoices.write();
    }

    @Bean
    BelfryCustomizer reminders() {
      return belfry -> belfry.handler("remind", run -> invoices.write());
    }
  }
}
