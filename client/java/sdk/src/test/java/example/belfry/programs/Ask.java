package example.belfry.programs;

import belfry.v1.GetRunRequest;
import belfry.v1.RepeatRunRequest;
import belfry.v1.ReportRunsRequest;
import belfry.v1.ReportRunsResponse;
import belfry.v1.Run.State;
import belfry.v1.RunServiceGrpc;
import belfry.v1.RunServiceGrpc.RunServiceBlockingStub;
import example.belfry.BelfryClient;
import example.belfry.BelfryException;
import example.belfry.TriggerOption;
import io.grpc.StatusRuntimeException;
import java.time.Duration;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;

/** Answers a question of tests/sdks/clients/test_answers.py: {@code Ask ENDPOINT QUESTION NAME}. */
public final class Ask {
  private static final long PAUSE_MILLIS = 200;

  private Ask() {}

  public static void main(String[] arguments) throws InterruptedException {
    String name = arguments[2];
    String id = name.substring(name.lastIndexOf('/') + 1);
    try (BelfryClient client =
        BelfryClient.builder()
            .endpoints(List.of(arguments[0]))
            .callTimeout(Duration.ofMinutes(2))
            .build()) {
      RunServiceBlockingStub runs = RunServiceGrpc.newBlockingStub(client.channel());
      System.out.println(
          switch (arguments[1]) {
            case "repeat" -> repeat(runs, name);
            case "trigger" -> result(runs, client.trigger(id));
            case "extra" ->
                client.trigger(id, Map.of(), EnumSet.allOf(TriggerOption.class)).getTrigger();
            case "report" -> report(runs, name);
            default -> throw new IllegalArgumentException("unknown question " + arguments[1]);
          });
    }
  }

  private static String repeat(RunServiceBlockingStub runs, String name) {
    try {
      runs.repeatRun(
          RepeatRunRequest.newBuilder()
              .setName(name)
              .setReason("check")
              .setUnlessServed(true)
              .setUnlessUnknown(true)
              .build());
      return "REPEATED";
    } catch (StatusRuntimeException refusal) {
      return BelfryException.from(refusal).reason();
    }
  }

  private static String result(RunServiceBlockingStub runs, belfry.v1.Run first)
      throws InterruptedException {
    boolean hasFailed = false;
    for (String name : first.getItemRunsList()) {
      State state;
      do {
        Thread.sleep(PAUSE_MILLIS);
        state = runs.getRun(GetRunRequest.newBuilder().setName(name).build()).getState();
      } while (state == State.DUE || state == State.RUNNING);
      hasFailed |= state != State.SUCCEEDED;
    }
    return hasFailed ? "FAILED" : "SUCCEEDED";
  }

  private static String report(RunServiceBlockingStub runs, String name)
      throws InterruptedException {
    while (true) {
      ReportRunsResponse page =
          runs.reportRuns(
              ReportRunsRequest.newBuilder().setParent(name).setSummarize(true).build());
      if (page.getVerdict() != ReportRunsResponse.Verdict.INCOMPLETE) {
        return page.getSchedules(0).getDiscrepancyCount() + "," + page.getVerdict();
      }
      Thread.sleep(PAUSE_MILLIS);
    }
  }
}
