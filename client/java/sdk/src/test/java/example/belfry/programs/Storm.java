package example.belfry.programs;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import belfry.v1.BatchCreateSchedulesRequest;
import belfry.v1.BatchDeleteSchedulesRequest;
import belfry.v1.BatchSchedulesResponse;
import belfry.v1.Schedule;
import belfry.v1.ScheduleServiceGrpc;
import example.belfry.BelfryClient;
import example.belfry.BelfryService;
import example.belfry.Run;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.function.Function;
import java.util.stream.IntStream;

/**
 * {@code belfry bench storm} with the executor of the Java SDK: many schedules are due at one
 * instant, and their handler does nothing. It finds the cluster by BELFRY_ENDPOINT, works in a
 * namespace and pool of its own, and deletes its schedules.
 */
public final class Storm {
  // These are the slots and the patience of `belfry bench`.
  private static final int SLOTS = 4096;
  private static final Duration PATIENCE = Duration.ofMinutes(1);
  // This is the contract's limit on a batch.
  private static final int BATCH_MAX = 1000;

  private final String namespace;
  private final ScheduleServiceGrpc.ScheduleServiceBlockingStub schedules;
  private final Instant at;
  private final long[] lagsMillis;
  private final AtomicIntegerArray starts;
  private final CountDownLatch unstarted;

  private Storm(BelfryClient client, int due, Duration lead) {
    namespace = client.namespace();
    schedules = ScheduleServiceGrpc.newBlockingStub(client.channel());
    at = Instant.now().plus(lead).truncatedTo(ChronoUnit.SECONDS);
    lagsMillis = new long[due];
    starts = new AtomicIntegerArray(due);
    unstarted = new CountDownLatch(due);
  }

  /**
   * Takes the number of schedules, the seconds until their instant, and the number of storms. The
   * first storm meets code that the JVM has not compiled yet.
   */
  public static void main(String[] arguments) throws Exception {
    int[] numbers =
        Arrays.stream(arguments).mapToInt(Integer::parseInt).filter(number -> number > 0).toArray();
    if (arguments.length != 3 || numbers.length != 3) {
      throw new IllegalArgumentException("give three numbers from 1: SCHEDULES SECONDS STORMS");
    }
    for (int i = 0; i < numbers[2]; i++) {
      String namespace = "bench-java-" + System.currentTimeMillis();
      try (BelfryClient client =
          BelfryClient.builder().namespace(namespace).callTimeout(PATIENCE).build()) {
        // The first call of a JVM is slow, and must not use up the time until the instant.
        client.forget("0");
        Storm storm = new Storm(client, numbers[0], Duration.ofSeconds(numbers[1]));
        try {
          storm.create();
          storm.measure();
        } finally {
          storm.delete();
        }
      }
    }
  }

  private void measure() throws Exception {
    if (Instant.now().plusSeconds(1).isAfter(at)) {
      throw new IllegalStateException(
          "the schedules were not there a second before their instant: give more time");
    }
    BelfryService service =
        BelfryService.builder()
            .namespace(namespace)
            .pool(namespace)
            .slots(SLOTS)
            .handler("noop", this::note)
            .build();
    try (service) {
      service.start();
      if (!unstarted.await(
          Duration.between(Instant.now(), at.plus(PATIENCE)).toMillis(), MILLISECONDS)) {
        throw new IllegalStateException(unstarted.getCount() + " runs have not started");
      }
    }
    // The service has ended when the cluster has acknowledged the end of every run.
    service.terminated().get();
    report(System.currentTimeMillis() - at.toEpochMilli());
  }

  private void note(Run run) {
    int number = Integer.parseInt(run.schedule());
    if (starts.incrementAndGet(number) == 1) {
      lagsMillis[number] = System.currentTimeMillis() - at.toEpochMilli();
      unstarted.countDown();
    }
  }

  private void report(long lastCompletionMillis) {
    for (int number = 0; number < starts.length(); number++) {
      if (starts.get(number) != 1) {
        throw new IllegalStateException(
            "the run of the schedule " + number + " has started " + starts.get(number) + " times");
      }
    }
    Arrays.sort(lagsMillis);
    System.out.printf(
        "%d runs started once; lag p50 %d ms, p99 %d ms, max %d ms; last completion %d ms%n",
        lagsMillis.length, lag(50), lag(99), lag(100), lastCompletionMillis);
  }

  private long lag(long percent) {
    return lagsMillis[(int) ((lagsMillis.length - 1) * percent / 100)];
  }

  private void create() {
    Schedule.Builder schedule = Schedule.newBuilder().setPool(namespace);
    schedule
        .getTimingBuilder()
        .addIncludeBuilder()
        .getAtTimeBuilder()
        .setSeconds(at.getEpochSecond());
    schedule.getTargetBuilder().getHandlerBuilder().setHandler("noop");
    inBatches(
        ids -> {
          BatchCreateSchedulesRequest.Builder batch = BatchCreateSchedulesRequest.newBuilder();
          ids.forEach(
              id ->
                  batch
                      .addRequestsBuilder()
                      .setParent("namespaces/" + namespace)
                      .setScheduleId(id)
                      .setSchedule(schedule));
          return schedules.batchCreateSchedules(batch.build());
        });
  }

  private void delete() {
    inBatches(
        ids -> {
          BatchDeleteSchedulesRequest.Builder batch = BatchDeleteSchedulesRequest.newBuilder();
          ids.forEach(
              id ->
                  batch
                      .addRequestsBuilder()
                      .setName("namespaces/" + namespace + "/schedules/" + id)
                      .setAllowMissing(true));
          return schedules.batchDeleteSchedules(batch.build());
        });
  }

  private void inBatches(Function<List<String>, BatchSchedulesResponse> call) {
    for (int first = 0; first < starts.length(); first += BATCH_MAX) {
      List<String> ids =
          IntStream.range(first, Math.min(first + BATCH_MAX, starts.length()))
              .mapToObj(Integer::toString)
              .toList();
      for (var result : call.apply(ids).getResultsList()) {
        if (result.hasError()) {
          throw new IllegalStateException(result.getError().getMessage());
        }
      }
    }
  }
}
