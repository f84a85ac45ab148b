package example.belfry.internal.link;

import belfry.v1.Cancel;
import belfry.v1.Completion;
import belfry.v1.OutputRequest;
import example.belfry.internal.attempt.Attempt;
import example.belfry.internal.attempt.Offer;
import java.util.List;
import java.util.OptionalLong;

/** A run that the executor holds. The monitor of {@link Leases} guards its fields. */
final class Entry {
  enum State {
    ASKED,
    RUNNING,
    ENDED
  }

  final Offer offer;
  State state = State.ASKED;
  long token;

  /** The time of the last Begin or completion. */
  long sentAt = System.nanoTime();

  /** A cancel that has overtaken the answer to Begin (CANCEL-3). */
  Cancel cancel;

  Attempt attempt;
  List<OutputRequest> readers = List.of();

  /** The note that the leader of this stream knows. */
  String toldNote = "";

  /** The extended deadline that the leader of this stream knows. */
  OptionalLong toldDeadline = OptionalLong.empty();

  Completion.Builder completion;
  long endedAt;

  Entry(Offer offer) {
    this.offer = offer;
  }

  long runId() {
    return offer.own().getRunId();
  }
}
