package example.belfry;

import java.time.ZoneId;
import java.time.ZoneOffset;

/** Names time zones for the cluster, which has its own tables and gets only the name. */
final class Zones {
  private static final int SECONDS_PER_HOUR = 3600;

  private Zones() {}

  /** Returns the IANA name if Java knows one. The cluster refuses any other. */
  static String nameOf(ZoneId zone) {
    if (!(zone.normalized() instanceof ZoneOffset offset)) {
      return zone.getId();
    }
    int seconds = offset.getTotalSeconds();
    if (seconds == 0) {
      // Images call it UTC, Etc/UTC or GMT. One name keeps the declarations of their processes
      // equal.
      return "UTC";
    }
    if (seconds % SECONDS_PER_HOUR != 0) {
      return zone.getId();
    }
    // These names have the opposite sign.
    return "Etc/GMT" + (seconds > 0 ? "-" : "+") + Math.abs(seconds / SECONDS_PER_HOUR);
  }
}
