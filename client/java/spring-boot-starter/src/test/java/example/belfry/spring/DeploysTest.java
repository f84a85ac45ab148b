package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.GetScheduleRequest;
import belfry.v1.Run;
import belfry.v1.ScheduleServiceGrpc;
import example.belfry.BelfryClient;
import example.belfry.Target;
import jakarta.annotation.PostConstruct;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.actuate.health.HealthEndpoint;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.actuate.health.Status;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Starts, stops and new releases of an application. */
class DeploysTest {
  private static Node node;
  private final Witness witness = new Witness();

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    node = new Node(folder).start();
  }

  @AfterAll
  static void stop() {
    node.close();
  }

  @Test
  void aRenameWithoutFormerlyFailsTheStart() {
    try (var old = app("unsaid", Before.class).start()) {
      witness.awaitMore();
      assertThatThrownBy(() -> app("unsaid", After.class).start().close())
          .hasMessageContainingAll(
              "unsaid.Before.pay", "unsaid.After.pay", "@BelfrySchedule", "belfry.removed");
      app("unsaid", After.class).with("belfry.removed=unsaid.Before.pay").start().close();
      assertThat(node.schedule("unsaid.After.pay").getUid()).isNotEmpty();
    }
  }

  @Test
  void aRenameAndItsRollBackDoEachPeriodOnce() {
    try (var old = app("rename", Before.class).start()) {
      witness.awaitMore();
    }
    Node.until("a run waits", () -> node.count("rename.Before.pay", Run.State.DUE) > 0);
    try (var renamed = app("rename", After.class).with("formerly=rename.Before.pay").start()) {
      witness.awaitMore();
    }
    try (var old = app("rename", Before.class).start()) {
      witness.awaitMore();
      Node.until("no period is missing", witness::hasNoGap);
    }
    assertThat(witness.periods).doesNotHaveDuplicates();
  }

  @Test
  void aMethodThatIsOffKeepsItsScheduleAndDoesNotCatchUp() {
    try (var on = app("dash", Before.class).start()) {
      witness.awaitMore();
    }
    long offFrom;
    long offUntil;
    try (var off = app("dash", Before.class).with("cron=-").start()) {
      assertThat(node.schedule("dash.Before.pay").getStatus().getByHand()).isTrue();
      assertThat(node.trigger("dash.Before.pay").getState()).isEqualTo(Run.State.SUCCEEDED);
      offFrom = Instant.now().getEpochSecond() + 1;
      offUntil = offFrom + 1;
      Node.until("two instants have passed", () -> Instant.now().getEpochSecond() > offUntil);
    }
    try (var on = app("dash", Before.class).start()) {
      witness.awaitMore();
    }
    assertThat(witness.periods).doesNotHaveDuplicates().doesNotContain(offFrom, offUntil);
  }

  @Test
  void aRoleWithoutMethodsNamesItsOwnerFromItsFirstBeanOn() {
    // All tests share the process, so this one needs a namespace of its own.
    try (var web = app("store", Welcome.class).with("belfry.namespace=callers").start()) {
      var request = GetScheduleRequest.newBuilder().setName("namespaces/callers/schedules/welcome");
      var reminder =
          ScheduleServiceGrpc.newBlockingStub(node.client.channel()).getSchedule(request.build());
      assertThat(reminder.getLabelsMap()).containsEntry("belfry/owner", "store");
    }
  }

  @Test
  void lazyInitializationAndAnOwnSchedulerChangeNothing() {
    try (var app =
        app("lazy", Before.class, OwnScheduler.class)
            .with("spring.main.lazy-initialization=true")
            .start()) {
      witness.awaitMore();
      assertThat(node.count("lazy.Before.pay", Run.State.SUCCEEDED)).isPositive();
      assertThat(app.getBean(OwnScheduler.class).thread)
          .succeedsWithin(1, TimeUnit.MINUTES)
          .asString()
          .startsWith("own-");
    }
  }

  @Test
  void aStoppedContextStartsAgain() {
    try (var app = app("again", Before.class).start()) {
      witness.awaitMore();
      app.stop();
      assertThat(state(app)).isEqualTo(BelfryExecutor.State.DISCONNECTED);
      app.start();
      witness.awaitMore();
    }
    assertThat(witness.periods).doesNotHaveDuplicates();
  }

  @Test
  void theDrainEndsBeforeThePoolCloses() throws InterruptedException {
    Run finishing;
    Run hanging;
    try (var app =
        new App(App.Full.class, Slow.class)
            .on(node, "drain")
            .with("spring.lifecycle.timeout-per-shutdown-phase=8s")
            .start()) {
      finishing = node.client.trigger("drain.Slow.finish");
      hanging = node.client.trigger("drain.Slow.hang");
      assertThat(app.getBean(Slow.class).begun.await(1, TimeUnit.MINUTES)).isTrue();
    }
    assertThat(node.count("drain.Slow.hang", Run.State.RUNNING)).isZero();
    assertThat(node.ended(finishing).getState()).isEqualTo(Run.State.SUCCEEDED);
    assertThat(node.ended(hanging).getOutputTail().toStringUtf8()).contains("the pool says 1");
  }

  @Test
  void theApplicationStartsAndIsHealthyWhileBelfryIsDown(@TempDir Path folder) throws IOException {
    try (var late = new Node(folder);
        var app =
            new App(App.Full.class, Before.class)
                .bean("witness", Witness.class, witness)
                .on(late, "early")
                .with("spring.jmx.enabled=true")
                .start()) {
      var health = app.getBean(HealthEndpoint.class);
      assertThat(health.healthForPath("belfry").getStatus()).isEqualTo(Status.UNKNOWN);
      assertThat(health.health().getStatus()).isEqualTo(Status.UP);
      late.start();
      witness.awaitMore();
      assertThat(health.healthForPath("belfry").getStatus()).isEqualTo(Status.UP);
    }
  }

  @Test
  void aRefusalAfterTheStartMakesTheHealthDown(@TempDir Path folder) throws IOException {
    try (var late = new Node(folder);
        var app =
            new App(App.Small.class, Before.class)
                .bean("witness", Witness.class, witness)
                .on(late, "refused")
                .with("cron=0 0 0 L-30 * *")
                .start()) {
      late.start();
      Node.until("it is refused", () -> state(app) == BelfryExecutor.State.REFUSED);
      var health = app.getBean(HealthIndicator.class).health();
      assertThat(health.getStatus()).isEqualTo(Status.DOWN);
      assertThat(health.getDetails().get("refusal")).asString().contains("refused.Before.pay");
    }
  }

  @Test
  void aReplicaThatIsSwitchedOffIsHealthy() {
    try (var app =
        new App(App.Full.class, Before.class)
            .bean("witness", Witness.class, witness)
            .on(node, "web")
            .with("belfry.enabled=false", "spring.jmx.enabled=true")
            .start()) {
      assertThat(state(app)).isEqualTo(BelfryExecutor.State.OFF);
      assertThat(app.getBean(HealthEndpoint.class).health().getStatus()).isEqualTo(Status.UP);
      assertThatThrownBy(() -> node.schedule("web.Before.pay")).hasMessageContaining("NOT_FOUND");
    }
  }

  @Test
  void localMethodsKeepTheExecutorOfTheApplication() {
    try (var app =
        app("pools", Before.class, OwnExecutor.class)
            .with("management.health.belfry.enabled=false")
            .start()) {
      var own = app.getBean(OwnExecutor.class);
      assertThat(own.plain).succeedsWithin(1, TimeUnit.MINUTES).isEqualTo("mine");
      assertThat(own.qualified).succeedsWithin(1, TimeUnit.MINUTES).isEqualTo("mine");
      assertThat(own.stateAtRefresh).isEqualTo(BelfryExecutor.State.OFF);
      assertThat(app.containsBean("belfryHealthIndicator")).isFalse();
      witness.awaitMore();
    }
  }

  private App app(String name, Class<?>... beans) {
    Class<?>[] sources = Arrays.copyOf(beans, beans.length + 1);
    sources[beans.length] = App.Small.class;
    return new App(sources).bean("witness", Witness.class, witness).on(node, name);
  }

  private static BelfryExecutor.State state(ApplicationContext app) {
    return app.getBean(BelfryExecutor.class).state();
  }

  static final class Witness {
    final List<Long> periods = new CopyOnWriteArrayList<>();

    void note() {
      var run = BelfryRun.current().orElseThrow();
      if (!run.isManual()) {
        periods.add(run.nominalTime().getEpochSecond());
      }
    }

    void awaitMore() {
      long goal = Instant.now().getEpochSecond() + 2;
      Node.until("the next periods are done", () -> periods.stream().anyMatch(it -> it >= goal));
    }

    boolean hasNoGap() {
      var all = periods.stream().mapToLong(it -> it).distinct().summaryStatistics();
      return all.getCount() == all.getMax() - all.getMin() + 1;
    }
  }

  record Before(Witness witness) {
    @BelfrySchedule(owesEach = true)
    @Scheduled(cron = "${cron:* * * * * *}", scheduler = "belfry")
    void pay() {
      witness.note();
    }
  }

  record After(Witness witness) {
    @BelfrySchedule(owesEach = true, formerly = "${formerly:}")
    @Scheduled(cron = "* * * * * *", scheduler = "belfry")
    void pay() {
      witness.note();
    }
  }

  record Welcome(BelfryClient client) {
    @PostConstruct
    void remind() {
      client.remind("welcome", Instant.now().plus(Duration.ofHours(1)), Target.of("send-mail"));
    }
  }

  static class OwnScheduler {
    final CompletableFuture<String> thread = new CompletableFuture<>();

    @Bean
    ThreadPoolTaskScheduler own() {
      return new ThreadPoolTaskScheduler();
    }

    @Bean
    SchedulingConfigurer configurer(ThreadPoolTaskScheduler own) {
      return registrar -> registrar.setScheduler(own);
    }

    @Scheduled(fixedRate = 1000)
    void local() {
      thread.complete(Thread.currentThread().getName());
    }
  }

  static class OwnExecutor {
    final CompletableFuture<String> plain = new CompletableFuture<>();
    final CompletableFuture<String> qualified = new CompletableFuture<>();
    BelfryExecutor.State stateAtRefresh;

    @Bean
    ScheduledExecutorService mine() {
      return Executors.newSingleThreadScheduledExecutor(task -> new Thread(task, "mine"));
    }

    @EventListener
    void refreshed(ContextRefreshedEvent event) {
      stateAtRefresh = state(event.getApplicationContext());
    }

    @Scheduled(fixedRate = 1000)
    void plain() {
      plain.complete(Thread.currentThread().getName());
    }

    @Scheduled(fixedRate = 1000, scheduler = "mine")
    void qualified() {
      qualified.complete(Thread.currentThread().getName());
    }
  }

  static class Slow {
    final CountDownLatch begun = new CountDownLatch(2);
    @Autowired JdbcTemplate database;
    @Autowired BelfryExecutor executor;

    @Scheduled(cron = "0 0 0 29 2 *", scheduler = "belfry")
    void finish() {
      begun.countDown();
      Node.until("the drain begins", () -> !executor.isRunning());
      database.execute("select 1");
    }

    @Scheduled(cron = "0 0 0 29 2 *", scheduler = "belfry")
    void hang() throws InterruptedException {
      begun.countDown();
      try {
        new CountDownLatch(1).await();
      } finally {
        BelfryRun.current()
            .orElseThrow()
            .output()
            .println("the pool says " + database.queryForObject("select 1", Integer.class));
      }
    }
  }
}
