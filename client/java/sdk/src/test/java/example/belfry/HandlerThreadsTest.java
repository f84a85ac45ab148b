package example.belfry;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.CancelRunRequest;
import belfry.v1.Run.State;
import belfry.v1.RunServiceGrpc;
import example.belfry.rig.Nodes;
import example.belfry.rig.Programs;
import example.belfry.rig.Runs;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.StreamHandler;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The threads of handlers, with a real node. Each test has a namespace of its own. */
class HandlerThreadsTest {
  private static final AtomicInteger NAMESPACES = new AtomicInteger();
  private static Nodes nodes;

  private final String namespace = "threads-" + NAMESPACES.incrementAndGet();
  private final BelfryClient client =
      BelfryClient.builder()
          .endpoints(nodes.endpoints())
          .namespace(namespace)
          .callTimeout(Programs.PATIENCE)
          .build();
  private final BelfryService.Builder builder =
      BelfryService.builder("shop").endpoints(nodes.endpoints()).namespace(namespace);
  private final BlockingQueue<Object> events = new LinkedBlockingQueue<>();
  private BelfryService service;

  @BeforeAll
  static void startNode(@TempDir Path folder) throws Exception {
    nodes = new Nodes(folder, 1, Nodes.Key.WITHOUT).start();
  }

  @AfterAll
  static void endNode() {
    nodes.close();
  }

  @AfterEach
  void close() {
    service.close();
    client.close();
  }

  @Test
  void aCancelInterruptsTheHandlerAndTellsItsListener() throws Exception {
    builder.schedule("wait", ScheduleSpec.byHand(), this::waitForStop);
    start();
    belfry.v1.Run run = client.trigger("wait");
    assertThat(Runs.next(events)).isEqualTo("began");

    cancel(run);
    assertThat(Runs.next(events)).isEqualTo(StopReason.CANCELLED);
    assertThat(Runs.ended(client, run).getState()).isEqualTo(State.CANCELLED);
  }

  @Test
  void theEndOfTheGracePeriodInterruptsTheHandler() throws Exception {
    builder
        .grace(Duration.ofMillis(100))
        .schedule("wait", ScheduleSpec.byHand(), this::waitForStop);
    start();
    belfry.v1.Run run = client.trigger("wait");
    assertThat(Runs.next(events)).isEqualTo("began");

    Thread.currentThread().interrupt();
    service.close();
    assertThat(Thread.interrupted()).isTrue();
    assertThat(service.terminated()).isCompleted();
    assertThat(Runs.next(events)).isEqualTo(StopReason.GRACE_OVER);
    assertThat(Runs.now(client, run).getState()).isEqualTo(State.FAILED);
  }

  @Test
  void aHandlerThatReturnsInterruptedIsReportedAndLeaksNothing() throws Exception {
    // A ThreadPoolExecutor would clear the interrupt itself.
    Executor careless =
        task -> {
          task.run();
          events.add(Thread.currentThread().isInterrupted());
        };
    builder
        .executor(careless)
        .schedule(
            "late",
            ScheduleSpec.byHand().timeout(Duration.ofSeconds(1)),
            run -> {
              try {
                new CountDownLatch(1).await();
              } catch (InterruptedException e) {
                events.add(run.stopReason().orElseThrow());
                Thread.currentThread().interrupt();
              }
            });
    start();

    assertThat(Runs.ended(client, client.trigger("late")).getState()).isEqualTo(State.SUCCEEDED);
    assertThat(List.of(Runs.next(events), Runs.next(events)))
        .containsExactly(StopReason.TIMED_OUT, false);
  }

  @Test
  void busyHandlersAndABlockedLoggerCostNoLease() throws Exception {
    CountDownLatch release = new CountDownLatch(1);
    StreamHandler stuck =
        new StreamHandler() {
          @Override
          @SuppressWarnings("UnsynchronizedOverridesSynchronized")
          public void publish(LogRecord line) {
            if (line.getMessage().contains(namespace + "/")) {
              try {
                release.await();
              } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
              }
            }
          }
        };
    Logger logger = Logger.getLogger("example.belfry");
    logger.addHandler(stuck);
    // The one thread of this executor is taken for longer than the lease, and its callers block.
    Executor single =
        task -> {
          synchronized (release) {
            task.run();
          }
        };
    ScheduleSpec spec =
        ScheduleSpec.byHand()
            .customize(s -> s.getPoliciesBuilder().getLeaseDurationBuilder().setSeconds(5));
    builder
        .executor(single)
        .schedule("quick", spec, run -> {})
        .schedule(
            "busy",
            spec,
            run -> {
              events.add("began");
              for (long end = System.nanoTime() + Duration.ofSeconds(8).toNanos();
                  System.nanoTime() - end < 0; ) {
                Thread.onSpinWait();
              }
            });
    try {
      start();
      belfry.v1.Run busy = client.trigger("busy");
      assertThat(Runs.next(events)).isEqualTo("began");
      belfry.v1.Run quick = client.trigger("quick");
      Programs.until(
          "the second run has its lease", () -> Runs.now(client, quick).getState() != State.DUE);
      // The drain logs the names of both runs.
      service.drain();

      assertThat(Runs.ended(client, busy).getState()).isEqualTo(State.SUCCEEDED);
      assertThat(Runs.ended(client, quick).getState()).isEqualTo(State.SUCCEEDED);
    } finally {
      release.countDown();
      logger.removeHandler(stuck);
    }
  }

  @Test
  void aRejectedAttemptIsOfferedAgain() throws Exception {
    AtomicBoolean isFull = new AtomicBoolean(true);
    Executor full =
        task -> {
          if (isFull.getAndSet(false)) {
            throw new RejectedExecutionException("the queue is full");
          }
          task.run();
        };
    builder
        .executor(full)
        .schedule("work", ScheduleSpec.byHand(), run -> events.add(run.attempt()));
    start();

    assertThat(Runs.ended(client, client.trigger("work")).getState()).isEqualTo(State.SUCCEEDED);
    assertThat(events).containsExactly(1);
  }

  @Test
  void anAttemptThatIsCancelledInAQueueNeverStarts() throws Exception {
    BlockingQueue<Runnable> queue = new LinkedBlockingQueue<>();
    builder
        .executor(queue::add)
        .schedule("work", ScheduleSpec.byHand(), run -> events.add("began"));
    start();
    belfry.v1.Run run = client.trigger("work");
    Runnable task = Runs.next(queue);

    cancel(run);
    assertThat(Runs.ended(client, run).getState()).isEqualTo(State.CANCELLED);
    task.run();
    assertThat(events).isEmpty();
  }

  @Test
  void anErrorFailsOnlyItsRun() throws Exception {
    builder
        .schedule("crash", ScheduleSpec.byHand(), run -> events.add(new long[Integer.MAX_VALUE]))
        .schedule("work", ScheduleSpec.byHand(), run -> {});
    start();

    assertThat(Runs.ended(client, client.trigger("crash")).getState()).isEqualTo(State.FAILED);
    assertThat(Runs.ended(client, client.trigger("work")).getState()).isEqualTo(State.SUCCEEDED);
  }

  @Test
  void handlersGetTheClassLoaderOfTheBuilderAndAThreadOfTheFactory() throws Exception {
    builder
        .threadFactory(task -> new Thread(task, "own"))
        .schedule(
            "work",
            ScheduleSpec.byHand(),
            run ->
                events.addAll(
                    List.of(
                        Thread.currentThread().getName(),
                        Thread.currentThread().getContextClassLoader())));
    ClassLoader former = Thread.currentThread().getContextClassLoader();
    ClassLoader application = new ClassLoader(former) {};
    Thread.currentThread().setContextClassLoader(application);
    try {
      service = builder.build();
    } finally {
      Thread.currentThread().setContextClassLoader(former);
    }
    service.start();
    Runs.valueOf(service.connected());

    client.trigger("work");
    assertThat(List.of(Runs.next(events), Runs.next(events))).containsExactly("own", application);
  }

  @Test
  void aHandlerCanCloseItsService() throws Exception {
    AtomicReference<BelfryService> own = new AtomicReference<>();
    builder.schedule("last", ScheduleSpec.byHand(), run -> own.get().close());
    start();
    own.set(service);

    assertThat(Runs.ended(client, client.trigger("last")).getState()).isEqualTo(State.SUCCEEDED);
    Runs.valueOf(service.terminated());
    assertThatThrownBy(service::start).isInstanceOf(IllegalStateException.class);
  }

  @Test
  void closeGivesUpOnAHandlerThatNeverEnds() throws Exception {
    CompletableFuture<Void> release = new CompletableFuture<>();
    builder
        .grace(Duration.ZERO)
        .schedule(
            "stuck",
            ScheduleSpec.byHand(),
            run -> {
              events.add(Thread.currentThread().isDaemon());
              release.join();
            });
    start();
    belfry.v1.Run run = client.trigger("stuck");
    assertThat(Runs.next(events)).isEqualTo(true);

    service.close();
    release.complete(null);
    assertThatThrownBy(service.terminated()::join)
        .cause()
        .hasMessageContaining(run.getName())
        .isInstanceOfSatisfying(
            BelfryException.class,
            e -> assertThat(e.reason()).isEqualTo(BelfryException.UNREPORTED));
  }

  private void waitForStop(Run run) throws InterruptedException {
    run.onStop(events::add);
    events.add("began");
    new CountDownLatch(1).await();
  }

  private void cancel(belfry.v1.Run run) {
    RunServiceGrpc.newBlockingStub(client.channel())
        .cancelRun(
            CancelRunRequest.newBuilder().setName(run.getName()).setReason("a test").build());
  }

  private void start() throws Exception {
    service = builder.build();
    service.start();
    Runs.valueOf(service.connected());
  }
}
