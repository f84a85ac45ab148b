package example.belfry.internal.calls;

import example.belfry.BelfryException;

/** The meaning of a try that did not succeed. */
enum Failure {
  /** The call did not reach a node. */
  UNREACHABLE,
  /** The node did nothing, because it has no leader. */
  NO_LEADER,
  /** The answer was lost, so a change may have been made. */
  LOST,
  /** The node did not admit this try. That says nothing about earlier ones. */
  REFUSED,
  /** The node carried the request out. It knows the id, so this holds for a lost try, too. */
  FINAL;

  /** Reads the failure of a call. Each that does not prove that nothing was done counts as lost. */
  static Failure ofSent(BelfryException failure) {
    if (failure.reason().equals("NO_LEADER") || failure.reason().equals("NOT_LEADER")) {
      return NO_LEADER;
    }
    return switch (failure.code()) {
      case NOT_FOUND,
          ALREADY_EXISTS,
          ABORTED,
          FAILED_PRECONDITION,
          INVALID_ARGUMENT,
          OUT_OF_RANGE ->
          FINAL;
      case UNAUTHENTICATED, PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNIMPLEMENTED -> REFUSED;
      case OK, CANCELLED, UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE, DATA_LOSS -> LOST;
    };
  }

  /** Returns true if the node has answered, and gRPC has dropped the answer for its size. */
  static boolean isAnswerTooLarge(BelfryException failure) {
    return failure.getMessage().contains("gRPC message exceeds maximum size");
  }
}
