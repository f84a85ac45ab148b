package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import belfry.v1.Declared;
import belfry.v1.ExecutorReply;
import belfry.v1.Hello;
import belfry.v1.Welcome;
import com.google.protobuf.ByteString;
import example.belfry.BelfryException;
import example.belfry.internal.Libraries;
import example.belfry.internal.Nanos;
import example.belfry.internal.nodes.Connection;
import example.belfry.internal.nodes.Detour;
import example.belfry.internal.nodes.Lookout;
import example.belfry.internal.nodes.OtherCluster;
import example.belfry.internal.nodes.Pool;
import io.grpc.Status;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;

/** Opens stream after stream, and keeps the facts that outlast one. The link's thread runs it. */
final class Dialing {
  // proto/executors.md sets this time.
  private static final Duration BACKOFF_MAX = Duration.ofSeconds(5);
  // A dial has shorter limits of its own. This one ends the wait for a name server.
  private static final Duration DIAL_TIMEOUT = Duration.ofSeconds(10);
  private static final String TOO_OLD = "FEATURE_LEVEL";

  private final Pool pool;
  private final Leases leases;
  private final Notices notices;
  private final Runnable onWelcome;
  // The last Welcome that was accepted, or null.
  private Welcome served;
  // The last answer to the declaration, or null.
  private Declared declared;
  private boolean wasWelcomed;
  // The last mark of a leader (DIAL-7).
  private volatile ByteString mark = ByteString.EMPTY;
  private volatile boolean isServed;
  private volatile boolean isDismissed;
  // The last refusal since the last Welcome, or null.
  private volatile BelfryException refusal;

  Dialing(Pool pool, Leases leases, Notices notices, Runnable onWelcome) {
    this.pool = pool;
    this.leases = leases;
    this.notices = notices;
    this.onWelcome = onWelcome;
  }

  boolean getsOffers() {
    return isServed && !isDismissed;
  }

  Optional<BelfryException> refusal() {
    return Optional.ofNullable(refusal);
  }

  /**
   * Dials until it is interrupted. Throws the refusal of an executor that was never welcomed,
   * unless its service has started without a cluster.
   */
  void run(Hello hello) throws InterruptedException {
    long lostAt = System.nanoTime();
    long since = lostAt;
    int seat = 0;
    int failures = 0;
    int foreignInARow = 0;
    // Such a service is serving by now. An exception would end all its replicas at once.
    boolean hasStartedAlone = false;
    while (true) {
      BelfryException end = serve(hello, seat, since);
      if (served == null && end.reason().equals(Libraries.MISFIT)) {
        throw end;
      }
      if (wasWelcomed) {
        failures = 0;
        lostAt = System.nanoTime();
        since = lostAt - Lookout.RECENT.toNanos();
      }
      foreignInARow = end instanceof OtherCluster ? foreignInARow + 1 : 0;
      if (end instanceof OtherCluster ? foreignInARow >= pool.cluster().size() : isRefusal(end)) {
        refusal = end;
        if (served == null && (!hasStartedAlone || isTooOld(end))) {
          throw end;
        }
        notices.complain(
            Level.ERROR, "the executor is refused, and keeps trying: " + end.getMessage());
      } else if (System.nanoTime() - lostAt > Session.WELCOME_TIMEOUT.toNanos()) {
        hasStartedAlone = !hello.getDeclaration().isEmpty();
        notices.complain(
            Level.WARNING,
            "the executor has no leader, so its jobs do not run. It keeps trying. In development, start `belfry dev`: "
                + end.getMessage());
      }
      failures++;
      if (end instanceof Detour detour) {
        // One election moves an executor once.
        seat = detour.seat();
        since = System.nanoTime();
      } else {
        seat = pool.next(seat);
        NANOSECONDS.sleep(
            Math.max(
                Nanos.of(end.retryAfter()),
                pool.cluster().backoff(failures, BACKOFF_MAX).toNanos()));
      }
    }
  }

  /** Keeps one stream, and returns the cause of its end. */
  private BelfryException serve(Hello base, int seat, long since) throws InterruptedException {
    wasWelcomed = false;
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    try (Connection connection = pool.connect(seat, since, DIAL_TIMEOUT.toNanos());
        Session session = new Session(connection, leases, this::heard)) {
      // Each stream has a connection of its own, so a load balancer chooses anew.
      connection.suspect();
      Hello hello =
          base.toBuilder()
              .addAllHeld(leases.held())
              .setMark(mark)
              .setHasDeclared(declared != null)
              .build();
      accept(hello, session.greet(hello, since), seat);
      session.serve();
      throw new AssertionError("a session ends only by an exception");
    } catch (BelfryException e) {
      return e;
    } finally {
      isServed = false;
    }
  }

  private void accept(Hello hello, ExecutorReply greeting, int seat) {
    Welcome welcome = greeting.getWelcome();
    if (served != null && isReplaced(welcome)) {
      throw new BelfryException(
          Status.Code.UNAVAILABLE, "the node belongs to a cluster that a restore has replaced");
    }
    // SET-2
    if (!hello.getDeclaration().isEmpty() && declared == null && !welcome.hasDeclared()) {
      throw new BelfryException(
          Status.Code.FAILED_PRECONDITION,
          TOO_OLD,
          "the cluster is too old to take schedules from an executor: upgrade it");
    }
    boolean isFirst = served == null;
    served = welcome;
    refusal = null;
    mark = greeting.getMark();
    wasWelcomed = true;
    isServed = welcome.getRefusal().isEmpty();
    leases.connected(welcome);
    notices.welcomed(
        welcome, pool.address(seat), declared == null ? Declared.getDefaultInstance() : declared);
    if (welcome.hasDeclared()) {
      declared = welcome.getDeclared();
    }
    if (isFirst) {
      onWelcome.run();
    }
  }

  /** Applies DIAL-6. */
  private boolean isReplaced(Welcome welcome) {
    String origin = welcome.getOriginClusterId();
    boolean isSameLine = origin.isEmpty() || origin.equals(served.getOriginClusterId());
    return isSameLine && welcome.getRestoredUnixMs() < served.getRestoredUnixMs();
  }

  private void heard(ExecutorReply reply) {
    if (!reply.getMark().isEmpty()) {
      mark = reply.getMark();
    }
    if (reply.hasDrainRequest()) {
      isDismissed = true;
      notices.log(Level.WARNING, "the cluster drains this executor");
    }
    leases.heard(reply);
  }

  private static boolean isRefusal(BelfryException end) {
    return switch (end.code()) {
      case INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED -> true;
      default -> isTooOld(end);
    };
  }

  /** The SDK's own refusal has no status of a node as its cause. */
  private static boolean isTooOld(BelfryException end) {
    return end.getCause() == null && end.reason().equals(TOO_OLD);
  }
}
