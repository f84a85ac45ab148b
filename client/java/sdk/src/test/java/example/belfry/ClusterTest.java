package example.belfry;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.GetScheduleRequest;
import belfry.v1.PauseScheduleRequest;
import belfry.v1.Run.State;
import belfry.v1.Schedule;
import belfry.v1.ScheduleServiceGrpc;
import belfry.v1.WatchSchedulesRequest;
import belfry.v1.WatchSchedulesResponse;
import example.belfry.rig.Nodes;
import example.belfry.rig.Programs;
import example.belfry.rig.Runs;
import io.grpc.Status;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Services and clients with real nodes. */
class ClusterTest {
  private static final TypedHandler<String> GREET = TypedHandler.of("greet", Codec.text());

  @TempDir Path folder;
  private final BlockingQueue<Object> events = new LinkedBlockingQueue<>();

  @Test
  void aServiceStartsBeforeTheClusterAndDeclaresWhenItComes() throws Exception {
    try (Nodes nodes = new Nodes(folder, 1, Nodes.Key.WITHOUT);
        BelfryClient client = clientOf(nodes).build();
        BelfryService service =
            BelfryService.builder("billing")
                .endpoints(nodes.endpoints())
                .zone(ZoneId.of("Europe/Berlin"))
                .schedule("tick", ScheduleSpec.cron("* * * * * *"), events::add)
                .schedule(
                    "close", ScheduleSpec.cron("0 0 2 L * *").owesEach().retries(3), run -> {})
                .schedule(
                    "rate",
                    ScheduleSpec.every(Duration.ofHours(1)).zone(ZoneId.of("GMT+2")),
                    run -> {})
                .schedule(
                    "poll",
                    ScheduleSpec.afterLastRun(Duration.ofMinutes(5)).retryUnknown().retries(1),
                    run -> {})
                .build()) {
      service.start();
      assertThat(service.isConnected()).isFalse();
      nodes.start();
      Runs.valueOf(service.connected());

      Run run = (Run) Runs.next(events);
      assertThat(service.isConnected()).isTrue();
      assertThat(List.of(run.namespace(), run.schedule(), run.handler()))
          .containsExactly("default", "tick", "tick");
      assertThat(run.nominalTime().toEpochMilli() % 1000).isZero();
      assertThat(run.periodKey()).isNotEmpty();
      assertThat(run.fencingToken()).isPositive();
      Schedule close = get(client, "close");
      assertThat(close.getTiming().getTimeZone()).isEqualTo("Europe/Berlin");
      assertThat(close.getPolicies().getRetry().getMaxAttempts()).isEqualTo(4);
      assertThat(close.getStatus().getOwnership().getOwner()).contains("billing");
      assertThat(get(client, "rate").getTiming().getTimeZone()).isEqualTo("Etc/GMT-2");

      try (BelfryService wrong =
          BelfryService.builder("wrong")
              .endpoints(nodes.endpoints())
              .schedule("typo", ScheduleSpec.cron("0 0 25 * * *"), events::add)
              .build()) {
        wrong.start();
        assertThat(refusalOf(wrong).code()).isEqualTo(Status.Code.INVALID_ARGUMENT);
        assertThat(refusalOf(wrong)).hasMessageContaining("typo").hasMessageContaining("25");
      }
    }
  }

  @Test
  void aClientNamesTheOnlyOwnerOfItsProcess() throws Exception {
    record Step(String name, BelfryService.Builder service, String owner) {}
    // All tests share the process, so this one needs a namespace of its own.
    try (Nodes nodes = new Nodes(folder, 1, Nodes.Key.WITHOUT).start();
        BelfryClient client = clientOf(nodes).namespace("callers").build()) {
      BelfryService.builder("billing").handler("greet", run -> {}).build().close();
      for (Step step :
          List.of(
              new Step("none", BelfryService.builder(), ""),
              new Step("one", BelfryService.builder("store"), "store"),
              new Step("the-same", BelfryService.builder("store"), "store"),
              new Step("only-handlers", BelfryService.builder(), "store"),
              new Step("two", BelfryService.builder("mailer"), ""),
              new Step("still-two", BelfryService.builder("store"), ""))) {
        step.service().namespace("callers").handler("greet", run -> {}).build().close();
        Schedule daily =
            client.ensure(step.name(), ScheduleSpec.cron("@daily"), GREET.with("Anna"));
        assertThat(daily.getLabelsOrDefault("belfry/owner", ""))
            .as(step.name())
            .isEqualTo(step.owner());
      }
    }
  }

  @Test
  void aClientSetsRemindersAndSchedules() throws Exception {
    try (Nodes nodes = new Nodes(folder, 1, Nodes.Key.WITHOUT).start();
        BelfryClient client = clientOf(nodes).build();
        BelfryService service =
            BelfryService.builder()
                .endpoints(nodes.endpoints())
                .handler(GREET, (run, name) -> events.add(name))
                .build()) {
      service.start();
      Instant past = Instant.now().truncatedTo(ChronoUnit.SECONDS).minusSeconds(5);
      client.remind("welcome", past.plus(Duration.ofDays(1)), GREET.with("Bert"));
      client.remind("welcome", past, GREET.with("Anna"), ScheduleSpec.defaults().retries(8));
      assertThat(Runs.next(events)).isEqualTo("Anna");

      client.ensure("weekly", ScheduleSpec.cron("0 0 9 * * MON").retries(2), GREET.with("Cleo"));
      ScheduleServiceGrpc.newBlockingStub(client.channel())
          .pauseSchedule(
              PauseScheduleRequest.newBuilder()
                  .setName(resource("weekly"))
                  .setReason("not confirmed")
                  .build());
      Schedule changed =
          client.ensure(
              "weekly", ScheduleSpec.byHand().timeout(Duration.ofMinutes(5)), GREET.with("Dora"));
      assertThat(changed.getState()).isEqualTo(Schedule.State.PAUSED);
      assertThat(changed.getPolicies().getRetry().getMaxAttempts()).isEqualTo(3);
      assertThat(changed.getPolicies().getAttemptTimeout().getSeconds()).isEqualTo(300);
      assertThat(changed.getStatus().getByHand()).isTrue();

      client.forget("weekly");
      client.forget("weekly");
      assertThat(failureOf(() -> client.trigger("weekly")).reason())
          .isEqualTo("SCHEDULE_NOT_FOUND");
      assertThat(failureOf(() -> get(client, "weekly")).reason()).isEqualTo("SCHEDULE_NOT_FOUND");
      assertThat(events).isEmpty();
    }
  }

  @Test
  void aClusterWithAKeyTakesOnlyItsOwnTokens() throws Exception {
    try (Nodes nodes = new Nodes(folder, 1, Nodes.Key.WITH).start()) {
      String token = nodes.token("shop");
      String unknown = "belfry_" + "0".repeat(26) + token.substring(33);
      String foreign = token.substring(0, 34) + "0".repeat(26);
      for (String wrong : List.of(unknown, foreign)) {
        try (BelfryService service =
            BelfryService.builder()
                .endpoints(nodes.endpoints())
                .token(wrong)
                .handler("work", run -> {})
                .build()) {
          service.start();
          assertThat(refusalOf(service).code()).isEqualTo(Status.Code.UNAUTHENTICATED);
          assertThat(refusalOf(service).getMessage().contains("different cluster"))
              .isEqualTo(wrong.equals(foreign));
        }
      }
      try (BelfryClient plain = clientOf(nodes).callTimeout(Duration.ofSeconds(5)).build()) {
        assertThat(failureOf(() -> plain.forget("x"))).hasMessageContaining("token");
      }
      try (BelfryClient client = clientOf(nodes).tokenFile(nodes.write("token", unknown)).build()) {
        assertThat(failureOf(() -> client.forget("x")).code())
            .isEqualTo(Status.Code.UNAUTHENTICATED);
        nodes.write("token", token + "\n");
        assertThat(client.ensure("x", ScheduleSpec.byHand(), GREET.with("")).getName())
            .isEqualTo(resource("x"));
      }
    }
  }

  @Test
  void aRunACallAndAWatchOutliveALeaderThatHangs() throws Exception {
    try (Nodes nodes = new Nodes(folder, 3, Nodes.Key.WITH).start()) {
      String token = nodes.token("shop");
      int leader = nodes.leader();
      List<String> endpoints = new ArrayList<>(nodes.endpoints());
      Collections.rotate(endpoints, -leader);
      CountDownLatch release = new CountDownLatch(1);
      Handler work =
          run -> {
            events.add(run.name());
            release.await();
          };
      try (BelfryClient client = clientOf(nodes).endpoints(endpoints).token(token).build();
          BelfryService service =
              BelfryService.builder("shop")
                  .endpoints(endpoints)
                  .token(token)
                  .schedule("work", ScheduleSpec.byHand(), work)
                  .build()) {
        service.start();
        Runs.valueOf(service.connected());
        Iterator<WatchSchedulesResponse> watch =
            ScheduleServiceGrpc.newBlockingStub(client.channel())
                .watchSchedules(
                    WatchSchedulesRequest.newBuilder()
                        .setParent("namespaces/default/schedules/-")
                        .build());
        watch.next();
        belfry.v1.Run run = client.trigger("work");
        assertThat(Runs.next(events)).isEqualTo(run.getName());

        nodes.signal(leader, "STOP");
        release.countDown();
        client.ensure("later", ScheduleSpec.byHand(), Target.of("work"));
        assertThat(Runs.ended(client, run).getState()).isEqualTo(State.SUCCEEDED);
        Programs.until(
            "the watch shows the new schedule",
            () -> watch.next().toString().contains(resource("later")));
        assertThat(events).isEmpty();
      }
    }
  }

  private static BelfryClient.Builder clientOf(Nodes nodes) {
    return BelfryClient.builder().endpoints(nodes.endpoints()).callTimeout(Programs.PATIENCE);
  }

  private static Schedule get(BelfryClient client, String name) {
    return ScheduleServiceGrpc.newBlockingStub(client.channel())
        .getSchedule(GetScheduleRequest.newBuilder().setName(resource(name)).build());
  }

  private static String resource(String name) {
    return "namespaces/default/schedules/" + name;
  }

  private static BelfryException refusalOf(BelfryService service) {
    assertThatThrownBy(() -> Runs.valueOf(service.connected()))
        .hasCauseInstanceOf(BelfryException.class);
    return (BelfryException)
        assertThatThrownBy(() -> Runs.valueOf(service.terminated())).cause().actual();
  }

  private static BelfryException failureOf(ThrowingCallable call) {
    return BelfryException.from(assertThatThrownBy(call).actual());
  }
}
