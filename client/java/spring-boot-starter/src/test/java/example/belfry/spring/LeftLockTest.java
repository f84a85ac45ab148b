package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.Run;
import example.belfry.testing.Trial;
import example.belfry.testing.Trial.Outcome;
import java.io.IOException;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.scheduling.annotation.Scheduled;

/**
 * An old release with ShedLock runs beside a new one. Its lock is free again as soon as the method
 * returns.
 */
class LeftLockTest {
  private static Node node;
  private final Witness witness = new Witness();
  private JdbcTemplate database;

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    node = new Node(folder).start();
  }

  @AfterAll
  static void stop() {
    node.close();
  }

  @BeforeEach
  void createTable() {
    database =
        new JdbcTemplate(
            new DriverManagerDataSource("jdbc:h2:mem:" + UUID.randomUUID() + ";DB_CLOSE_DELAY=-1"));
    database.execute(
        "create table shedlock (name varchar(64) primary key, lock_until timestamp(3), locked_at timestamp(3), locked_by varchar(255))");
  }

  @ParameterizedTest
  @ValueSource(classes = {ProxyMethod.class, ProxyScheduler.class})
  void aRolloutARollBackAndARollForwardDoubleNothing(Class<?> mode) {
    String name = mode.getSimpleName();
    try (var old = app(name, mode, Bill.class).start()) {
      witness.awaitMore(witness.byOld);
      try (var next = app(name, mode, Bill.class).with("scheduler=belfry").start()) {
        witness.awaitMore(witness.byBelfry);
      }
      witness.awaitMore(witness.byOld);
      try (var next = app(name, mode, Bill.class).with("scheduler=belfry").start()) {
        witness.awaitMore(witness.byBelfry);
        Node.until(
            "the waiting runs have ended",
            () -> node.count(name + ".Bill.bill", Run.State.DUE) == 0);
      }
    }
    assertThat(witness.byBelfry).doesNotHaveDuplicates().doesNotContainAnyElementsOf(witness.byOld);
    List<Run> runs = node.runs(name + ".Bill.bill");
    assertThat(
            runs.stream()
                .filter(run -> run.getState() == Run.State.SUCCEEDED)
                .map(run -> run.getNominalTime().getSeconds()))
        .containsExactlyInAnyOrderElementsOf(witness.byBelfry);
    assertThat(runs)
        .anySatisfy(run -> {
          assertThat(witness.byOld).contains(run.getNominalTime().getSeconds());
          assertThat(run.getState()).isEqualTo(Run.State.UNKNOWN);
          assertThat(run.getMessage())
              .contains("a replica without Belfry may have done this period");
        });
  }

  @Test
  void aPollerWaitsForTheLock() {
    var lock =
        new JdbcTemplateLockProvider(database)
            .lock(
                new LockConfiguration(Instant.now(), "poll", Duration.ofMinutes(5), Duration.ZERO))
            .orElseThrow();
    try (var app = app("poller", ProxyMethod.class, Poll.class).start()) {
      Node.until(
          "a run is handed back",
          () ->
              node.runs("poller.Poll.poll").stream()
                  .anyMatch(run -> run.getReason() == Run.Reason.CANNOT_START));
      assertThat(witness.byBelfry).isEmpty();
      assertThat(node.count("poller.Poll.poll", Run.State.SUCCEEDED)).isZero();
      lock.unlock();
      Node.until("it polls", () -> !witness.byBelfry.isEmpty());
    }
  }

  @Test
  void aFixedRateKeepsOldReplicasOutBetweenItsInstants() {
    try (var app = app("rate", ProxyMethod.class, Rate.class).start()) {
      Node.until("it runs", () -> node.count("rate.Rate.work", Run.State.SUCCEEDED) > 0);
      var holds =
          database.queryForList(
              "select datediff(millisecond, locked_at, lock_until) from shedlock where name = 'rate'",
              Long.class);
      assertThat(holds).singleElement().matches(millis -> millis > 1000);
    }
  }

  @Test
  void aSharedLockIsRefused() {
    assertThatThrownBy(
            () -> app("shared", ProxyMethod.class, Poll.class, SameLock.class).start().close())
        .hasMessageContaining("Poll.poll(): another scheduled method shares its lock poll");
  }

  @Test
  void aLockThatShedLockRefusesFailsTheStart() {
    assertThatThrownBy(() -> app("wrong", ProxyMethod.class, WrongLock.class).start().close())
        .hasMessageContaining("lockAtLeastFor is longer than lockAtMostFor for lock 'wrong'");
  }

  @Test
  void aMethodThatOutlastsItsLockDoesNotOverlap() {
    try (var app = app("outlast", ProxyMethod.class, Outlasting.class).start()) {
      Node.until(
          "two instants wait for it",
          () ->
              !witness.byBelfry.isEmpty()
                  && Instant.now().getEpochSecond() > witness.byBelfry.get(0) + 3);
      assertThat(witness.byBelfry).hasSize(1);
      app.getBean(Outlasting.class).end();
    }
  }

  @Test
  void aMethodKeepsOldReplicasOutDuringTheDrain() {
    try (var app = app("drain", ProxyMethod.class, Draining.class).start()) {
      Node.until("it runs", () -> !witness.byBelfry.isEmpty());
      var executor = app.getBean(BelfryExecutor.class);
      executor.stop(() -> {});
      // A reservation from before the drain ends within two periods.
      var later = Timestamp.from(Instant.now().plusSeconds(5));
      Node.until(
          "the lock is taken again",
          () ->
              !database
                  .queryForList(
                      "select name from shedlock where name = 'drain' and lock_until > ?", later)
                  .isEmpty());
      app.getBean(Draining.class).end();
    }
  }

  @Test
  void aTableThatTakesNoRowsHasNoReceipts() {
    var locks = new JdbcTemplateLockProvider(database);
    // ShedLock logs the failure of the insert, and answers that the lock is taken.
    database.execute("alter table shedlock add constraint closed check (name = 'bill')");
    Trial trial = unreserved(locks);
    assertThat(trial.run().outcome()).isEqualTo(Outcome.NOT_STARTED);

    database.execute("alter table shedlock drop constraint closed");
    assertThat(trial.run().outcome()).isEqualTo(Outcome.UNKNOWN);
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 2})
  void aLockWhoseAnswerWasLostIsNoReceipt(int lostAnswer) {
    var locks = new JdbcTemplateLockProvider(database);
    var calls = new AtomicInteger();
    Trial trial =
        unreserved(wanted -> {
          var taken = locks.lock(wanted);
          if (calls.incrementAndGet() == lostAnswer) {
            throw new IllegalStateException("the connection is lost");
          }
          return taken;
        });
    // The cluster offers a run again until it has started.
    var outcome =
        Stream.generate(() -> trial.run().outcome())
            .limit(3)
            .filter(it -> it != Outcome.NOT_STARTED)
            .findFirst();
    assertThat(outcome).contains(Outcome.UNKNOWN);
  }

  /** Returns the run of an instant that no replica has reserved. */
  private static Trial unreserved(LockProvider locks) {
    var timing = new MethodTiming(List.of("@daily"), List.of(), Optional.empty(), ZoneOffset.UTC);
    var lock = new LockConfiguration(Instant.now(), "bill", Duration.ofMinutes(5), Duration.ZERO);
    return Trial.of(new LeftLock(timing, locks, lock).around(run -> {})).nominalTime(Instant.EPOCH);
  }

  private App app(String name, Class<?> mode, Class<?> bean, Class<?>... more) {
    List<Class<?>> sources = new ArrayList<>(List.of(App.Small.class, mode, bean));
    sources.addAll(List.of(more));
    return new App(sources.toArray(Class<?>[]::new))
        .bean("witness", Witness.class, witness)
        .bean("locks", LockProvider.class, new JdbcTemplateLockProvider(database))
        .on(node, name);
  }

  static final class Witness {
    final List<Long> byOld = new CopyOnWriteArrayList<>();
    final List<Long> byBelfry = new CopyOnWriteArrayList<>();

    void note() {
      LockAssert.assertLocked();
      (BelfryRun.current().isPresent() ? byBelfry : byOld)
          .add(BelfryRun.clock().instant().getEpochSecond() / 2 * 2);
    }

    void awaitMore(List<Long> periods) {
      int goal = periods.size() + (byBelfry.isEmpty() ? 1 : 2);
      Node.until("more periods are done", () -> periods.size() >= goal);
    }
  }

  @EnableSchedulerLock(defaultLockAtMostFor = "10m")
  static class ProxyMethod {}

  @SuppressWarnings("removal")
  @EnableSchedulerLock(
      defaultLockAtMostFor = "10m",
      interceptMode = EnableSchedulerLock.InterceptMode.PROXY_SCHEDULER)
  static class ProxyScheduler {}

  static class Bill {
    @Autowired Witness witness;

    @SchedulerLock(name = "bill")
    @BelfrySchedule(owesEach = true, retries = 2)
    @Scheduled(cron = "*/2 * * * * *", scheduler = "${scheduler:}")
    public void bill() {
      witness.note();
    }
  }

  static class Poll {
    @Autowired Witness witness;

    @SchedulerLock(name = "poll")
    @Scheduled(fixedDelay = 1000, scheduler = "belfry")
    public void poll() {
      witness.note();
    }
  }

  static class Rate {
    @SchedulerLock(name = "rate", lockAtMostFor = "100")
    @Scheduled(fixedRate = 2000, scheduler = "belfry")
    public void work() {}
  }

  static class WrongLock {
    @SchedulerLock(name = "wrong", lockAtLeastFor = "1h")
    @Scheduled(cron = "@yearly", scheduler = "belfry")
    public void work() {}
  }

  static class Outlasting {
    private final CountDownLatch ended = new CountDownLatch(1);
    @Autowired Witness witness;

    @SchedulerLock(name = "outlast", lockAtMostFor = "100")
    @Scheduled(cron = "* * * * * *", scheduler = "belfry")
    public void work() throws InterruptedException {
      witness.note();
      ended.await();
    }

    public void end() {
      ended.countDown();
    }
  }

  static class Draining extends Outlasting {
    @Override
    @SchedulerLock(name = "drain")
    @Scheduled(cron = "*/2 * * * * *", scheduler = "belfry")
    public void work() throws InterruptedException {
      super.work();
    }
  }

  static class SameLock {
    @SchedulerLock(name = "poll")
    @Scheduled(cron = "@yearly")
    public void other() {}
  }
}
