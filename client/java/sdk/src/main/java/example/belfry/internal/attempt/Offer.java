package example.belfry.internal.attempt;

import belfry.v1.Grant;
import belfry.v1.Sibling;

/**
 * The offer of one run.
 *
 * @param grant the fields that siblings share
 * @param own the fields in which siblings differ. They replace those of the grant.
 */
public record Offer(Grant grant, Sibling own) {
  /** Returns the offer that a grant itself makes. */
  public static Offer of(Grant grant) {
    return new Offer(
        grant,
        Sibling.newBuilder()
            .setRunId(grant.getRunId())
            .setRun(grant.getRun())
            .setIdempotencyKey(grant.getIdempotencyKey())
            .setPeriodKey(grant.getPeriodKey())
            .setNominalUnixMs(grant.getNominalUnixMs())
            .setScheduledUnixMs(grant.getScheduledUnixMs())
            .setWindowStartUnixMs(grant.getWindowStartUnixMs())
            .build());
  }

  public String namespace() {
    return part(1);
  }

  public String schedule() {
    return part(3);
  }

  /** Reads the name of the run: namespaces/NAMESPACE/schedules/SCHEDULE/runs/RUN. */
  private String part(int index) {
    String name = own.getRun();
    int from = 0;
    for (int i = 0; i < index; i++) {
      from = name.indexOf('/', from) + 1;
    }
    int to = name.indexOf('/', from);
    return name.substring(from, to < 0 ? name.length() : to);
  }
}
