package example.belfry.internal.nodes;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import example.belfry.BelfryException;
import example.belfry.internal.Nanos;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * Takes the steps of "A silent leader" in proto/executors.md during one wait, until it is closed.
 *
 * <p>Upholds LOOKOUT-1: a late node is left only after another node has found a leader, and only if
 * it does not serve itself.
 */
public final class Lookout implements AutoCloseable {
  /**
   * An election counts for new work for this long: a retry may have turned to the former leader.
   */
  public static final Duration RECENT = Duration.ofSeconds(1);

  // An answer is late after this time, which is far above a commit and well below an election.
  private static final Duration LATE_AFTER = Duration.ofMillis(200);
  // A late node has a round trip across an ocean to report its health after an election.
  private static final Duration LAST_CHANCE = Duration.ofMillis(150);
  // A leader that is cut off from the other nodes notices that within this time.
  private static final Duration STEP_DOWN_WITHIN = Duration.ofSeconds(1);
  // The time for another node's first answer grows by this with each dial, for busy or far nodes.
  private static final Duration ANSWER_TIMEOUT = Duration.ofSeconds(1);
  // A load balancer may have chosen the silent node again, so a single address gets less time.
  private static final Duration SINGLE_ANSWER_TIMEOUT = Duration.ofMillis(250);
  // A load balancer chooses the same one of three nodes for all these dials once in 243 times.
  private static final int DIALS_MAX = 5;
  // The search rests for this long after a round of dials that found no node.
  private static final Duration REST_FOR = Duration.ofSeconds(10);

  private final Pool pool;
  private final int seat;
  // The connection is null during its dial.
  private final Connection own;
  private final long since;
  private final Consumer<Detour> leave;
  private final Future<?> late;
  private Future<?> search;
  private boolean isClosed;

  Lookout(Pool pool, int seat, Connection own, long since, Consumer<Detour> leave) {
    this.pool = pool;
    this.seat = seat;
    this.own = own;
    this.since = since;
    this.leave = leave;
    late = pool.timer().schedule(this::begin, LATE_AFTER.toNanos(), NANOSECONDS);
  }

  @Override
  public synchronized void close() {
    isClosed = true;
    late.cancel(false);
    if (search != null) {
      search.cancel(true);
    }
  }

  private synchronized void begin() {
    if (!isClosed) {
      search =
          pool.tasks()
              .submit(() -> {
                found(new Detour(search()));
                return null;
              });
    }
  }

  private synchronized void found(Detour detour) {
    if (!isClosed) {
      leave.accept(detour);
    }
  }

  /** Returns the seat of a node that knows a new leader. */
  private int search() throws InterruptedException {
    boolean isSingle = pool.cluster().size() == 1;
    long step = (isSingle ? SINGLE_ANSWER_TIMEOUT : ANSWER_TIMEOUT).toNanos();
    while (true) {
      NANOSECONDS.sleep(pool.restsUntil - System.nanoTime());
      List<Integer> others =
          isSingle ? Collections.nCopies(DIALS_MAX, pool.next(seat)) : pool.others(seat);
      for (int i = 0; i < Math.min(others.size(), DIALS_MAX); i++) {
        if (isReplaced(others.get(i), step * (i + 1))) {
          return others.get(i);
        }
      }
      pool.restsUntil = System.nanoTime() + REST_FOR.toNanos();
    }
  }

  /** Follows the health of another node. Returns false if it does not answer within the limit. */
  private boolean isReplaced(int otherSeat, long limitNanos) throws InterruptedException {
    long end = System.nanoTime() + limitNanos;
    try (Connection other = pool.connect(otherSeat, new CompletableFuture<>(), limitNanos);
        Health health = new Health(other)) {
      for (long limit = end - System.nanoTime(); health.next(limit); limit = Nanos.FOREVER) {
        if (health.hasLeaderSince(since) && (own == null || !keepsServing())) {
          return true;
        }
      }
      other.suspect();
      return false;
    } catch (BelfryException e) {
      pool.abandonDial(otherSeat);
      return false;
    }
  }

  /** Returns true if the late node soon says that it serves, and does not take that back. */
  private boolean keepsServing() throws InterruptedException {
    long end = System.nanoTime() + LAST_CHANCE.toNanos();
    try (Health health = new Health(own)) {
      while (!health.serves()) {
        if (!health.next(end - System.nanoTime())) {
          return false;
        }
      }
      return !health.next(STEP_DOWN_WITHIN.toNanos()) || health.serves();
    }
  }
}
