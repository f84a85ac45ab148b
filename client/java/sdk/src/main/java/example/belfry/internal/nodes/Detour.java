package example.belfry.internal.nodes;

import example.belfry.BelfryException;
import io.grpc.Status;

/** Tells its receiver to go on at another seat, whose connection is ready. */
public final class Detour extends BelfryException {
  private final int seat;

  Detour(int seat) {
    super(Status.Code.UNAVAILABLE, "the node is silent, and another one knows a new leader");
    this.seat = seat;
  }

  public int seat() {
    return seat;
  }
}
