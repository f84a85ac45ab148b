package example.belfry.internal.link;

import example.belfry.internal.attempt.Offer;
import java.util.LinkedHashSet;
import java.util.Set;

/** Remembers the last attempts whose code has started (BEGIN-2). */
final class Started {
  private static final int ATTEMPTS_MAX = 10_000;

  /** The name of a run may come again after retention, and its id after a restore. */
  private record Key(long runId, String run, int attempt) {
    Key(Offer offer) {
      this(offer.own().getRunId(), offer.own().getRun(), offer.grant().getAttempt());
    }

    // The generated methods of a record are linked at their first call, which delays the first run.
    @Override
    public boolean equals(Object other) {
      return other instanceof Key key
          && runId == key.runId
          && attempt == key.attempt
          && run.equals(key.run);
    }

    @Override
    public int hashCode() {
      return 31 * Long.hashCode(runId) + attempt;
    }
  }

  private final Set<Key> keys = new LinkedHashSet<>();

  boolean contains(Offer offer) {
    return keys.contains(new Key(offer));
  }

  void add(Offer offer) {
    keys.add(new Key(offer));
    if (keys.size() > ATTEMPTS_MAX) {
      keys.remove(keys.iterator().next());
    }
  }

  void remove(Offer offer) {
    keys.remove(new Key(offer));
  }
}
