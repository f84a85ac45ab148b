package example.belfry.rig;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import belfry.v1.GetRunRequest;
import belfry.v1.Run;
import belfry.v1.RunServiceGrpc;
import example.belfry.BelfryClient;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;

/** Waits for runs and for the signals of their handlers, each with a limit. */
public final class Runs {
  private Runs() {}

  /** Returns a run once the cluster has it in a final state. */
  public static Run ended(BelfryClient client, Run run) throws Exception {
    Programs.until(
        run.getName() + " ends",
        () -> {
          Run.State state = now(client, run).getState();
          return state != Run.State.DUE && state != Run.State.RUNNING;
        });
    return now(client, run);
  }

  public static Run now(BelfryClient client, Run run) {
    return RunServiceGrpc.newBlockingStub(client.channel())
        .getRun(GetRunRequest.newBuilder().setName(run.getName()).build());
  }

  public static <T> T next(BlockingQueue<T> queue) throws InterruptedException {
    T value = queue.poll(Programs.PATIENCE.toNanos(), NANOSECONDS);
    if (value == null) {
      throw new AssertionError("the queue gave no value");
    }
    return value;
  }

  public static <T> T valueOf(Future<T> future) throws Exception {
    return future.get(Programs.PATIENCE.toNanos(), NANOSECONDS);
  }
}
