package example.belfry.internal.nodes;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/** The addresses of the nodes, and the credentials for them. */
public final class Cluster {
  // The first wait is twice this, as proto/executors.md says.
  private static final Duration BACKOFF_UNIT = Duration.ofMillis(25);
  // Ten doublings exceed each caller's longest wait.
  private static final int DOUBLINGS_MAX = 10;

  private final List<Address> nodes;
  private final String token;
  private final String tokenFile;
  private final String ca;

  /** Checks the addresses and the token. A text that is not set is empty. */
  public Cluster(String endpoints, String token, String tokenFile, String ca) {
    this.token = token;
    this.tokenFile = tokenFile;
    this.ca = ca;
    boolean hasToken = !token.isEmpty() || !tokenFile.isEmpty();
    nodes =
        Arrays.stream(endpoints.split(","))
            .filter(text -> !text.isBlank())
            .map(text -> Address.parse(text.strip(), hasToken))
            .toList();
    if (nodes.isEmpty()) {
      throw new IllegalArgumentException(
          "the list of endpoints is empty: name at least one node, as host:port");
    }
    proof();
  }

  public int size() {
    return nodes.size();
  }

  /** Returns the wait after so many failed tries: none within a round, and longer after each. */
  public Duration backoff(int failures, Duration longest) {
    if (failures % size() != 0) {
      return Duration.ZERO;
    }
    long doubled = BACKOFF_UNIT.toNanos() << Math.min(failures / size(), DOUBLINGS_MAX);
    long wait = Math.min(doubled, longest.toNanos());
    return Duration.ofNanos(wait - ThreadLocalRandom.current().nextLong(wait / 2));
  }

  Address node(int seat) {
    return nodes.get(seat % size());
  }

  /** Reads the credentials as they are now (TOKEN-3). */
  Proof proof() {
    return Proof.read(token, tokenFile, ca);
  }
}
