package example.belfry.internal.calls;

import example.belfry.BelfryException;
import example.belfry.internal.nodes.OtherCluster;

/** The failed tries of one call. They decide whether another one may follow, and what is thrown. */
final class Tries {
  private final Request request;
  private final int nodes;
  private int count;
  private int foreignInARow;
  private boolean mayBeDone;
  private Failure kind;
  private BelfryException last;
  private BelfryException leaderless;

  Tries(Request request, int nodes) {
    this.request = request;
    this.nodes = nodes;
  }

  void add(Failure kind, BelfryException failure) {
    this.kind = kind;
    last = failure;
    count++;
    foreignInARow = failure instanceof OtherCluster ? foreignInARow + 1 : 0;
    if (kind == Failure.NO_LEADER) {
      leaderless = failure;
    }
    if (kind == Failure.FINAL) {
      mayBeDone = false;
    } else if (kind == Failure.LOST || Failure.isAnswerTooLarge(failure)) {
      mayBeDone = request.isChange();
    }
  }

  int count() {
    return count;
  }

  /** Returns the number of the round over the nodes that the next try belongs to, from 1. */
  int round() {
    return count / nodes + 1;
  }

  BelfryException last() {
    return last;
  }

  /** Returns true if another node may do better than the last one. */
  boolean blamesNode() {
    return kind != Failure.REFUSED && kind != Failure.FINAL;
  }

  boolean mayGoOn() {
    if (foreignInARow >= nodes) {
      return false;
    }
    if (mayBeDone) {
      return request.isRepeatable() && (blamesNode() || !last.retryAfter().isZero());
    }
    return blamesNode();
  }

  /** Returns the failure to throw. The answer of a node says more than the absence of another. */
  BelfryException outcome() {
    return outcome(leaderless != null && blamesNode() ? leaderless : last);
  }

  BelfryException outcome(BelfryException failure) {
    return mayBeDone ? failure.asMayBeDone() : failure;
  }
}
