package example.belfry.internal.nodes;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import example.belfry.BelfryException;
import example.belfry.internal.Libraries;
import example.belfry.internal.Threads;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeoutException;

/**
 * Keeps one connection for each seat. Each node has a seat. A single address has two, because it
 * may be a load balancer. Any thread may use it.
 */
public final class Pool implements AutoCloseable {
  // Only a thread that waits for a name server or runs the application's code needs this long.
  private static final Duration THREADS_END_WITHIN = Duration.ofSeconds(2);

  private final Cluster cluster;
  private final Threads threads = new Threads();
  private final ExecutorService tasks = threads.pool("call");
  private final ScheduledExecutorService timer = threads.timer("lookout");
  private final Shared[] seats;
  private final Set<Shared> open = new HashSet<>();
  private Dialer dialer;
  private volatile boolean isClosed;

  /** The lookouts of this pool dial no node until this time. */
  volatile long restsUntil = System.nanoTime();

  /** A dial, and then its connection. It ends when it has no seat and no users. */
  static final class Shared {
    final int seat;
    private final List<String> keys;
    private final CompletableFuture<ManagedChannel> dialed = new CompletableFuture<>();
    private Future<?> dialing;
    private int users;

    private Shared(int seat, List<String> keys) {
      this.seat = seat;
      this.keys = keys;
    }

    /** Finds a broken connection. A call on it would count as lost, although it was never sent. */
    private boolean hasEnded() {
      return dialed.isDone()
          && (dialed.isCompletedExceptionally()
              || dialed.join().getState(false) != ConnectivityState.READY);
    }
  }

  /** Starts no thread and dials nothing yet. */
  public Pool(Cluster cluster) {
    this.cluster = cluster;
    seats = new Shared[Math.max(2, cluster.size())];
  }

  public Cluster cluster() {
    return cluster;
  }

  /** Returns threads for work that waits. The end of the pool interrupts them. */
  public ExecutorService tasks() {
    return tasks;
  }

  /** Returns the seat after this one. */
  public int next(int seat) {
    return (seat + 1) % seats.length;
  }

  public String address(int seat) {
    return cluster.node(seat).toString();
  }

  public boolean isClosed() {
    return isClosed;
  }

  /**
   * Returns a connection that is ready.
   *
   * @throws Detour if an election after {@code since} has passed the node by
   */
  public Connection connect(int seat, long since, long limitNanos) throws InterruptedException {
    CompletableFuture<ManagedChannel> ready = new CompletableFuture<>();
    try (Lookout lookout = new Lookout(this, seat, null, since, ready::completeExceptionally)) {
      return connect(seat, ready, limitNanos);
    }
  }

  /** Waits for a dial. Another thread may end the wait by failing the future. */
  Connection connect(int seat, CompletableFuture<ManagedChannel> ready, long limitNanos)
      throws InterruptedException {
    Proof proof;
    try {
      proof = cluster.proof();
    } catch (IllegalArgumentException e) {
      // The token file may be in the middle of its replacement.
      throw new BelfryException(Status.Code.UNAVAILABLE, e.getMessage());
    }
    Shared shared = join(seat, proof);
    var _ =
        shared.dialed.handle((channel, failure) ->
            failure == null ? ready.complete(channel) : ready.completeExceptionally(failure));
    Connection connection = null;
    try {
      connection = new Connection(this, shared, ready.get(limitNanos, NANOSECONDS), proof);
      return connection;
    } catch (ExecutionException e) {
      throw BelfryException.from(e.getCause());
    } catch (TimeoutException e) {
      throw new BelfryException(
          Status.Code.UNAVAILABLE, "cannot connect to " + address(seat) + ": no answer in time");
    } finally {
      if (connection == null) {
        // A dial that is under way keeps its seat. It has a limit, and the next caller may need it.
        leave(shared, false);
      }
    }
  }

  /** Ends all connections, and waits for the threads of the pool. */
  @Override
  public void close() {
    synchronized (this) {
      isClosed = true;
      List.copyOf(open).forEach(this::end);
      timer.shutdownNow();
      tasks.shutdownNow();
      if (dialer != null) {
        dialer.close();
      }
    }
    threads.join(THREADS_END_WITHIN);
  }

  ScheduledExecutorService timer() {
    return timer;
  }

  /** Returns the other seats. Connected ones come first, so a slow leader causes no dials. */
  synchronized List<Integer> others(int own) {
    List<Integer> connected = new ArrayList<>();
    List<Integer> rest = new ArrayList<>();
    for (int seat = next(own); seat != own; seat = next(seat)) {
      (seats[seat] != null && !seats[seat].hasEnded() ? connected : rest).add(seat);
    }
    connected.addAll(rest);
    return connected;
  }

  synchronized void leave(Shared shared, boolean drops) {
    if (drops && seats[shared.seat] == shared) {
      seats[shared.seat] = null;
    }
    if (--shared.users == 0 && seats[shared.seat] != shared) {
      end(shared);
    }
  }

  /** Ends a dial that nobody waits for, so that a load balancer can choose another node. */
  synchronized void abandonDial(int seat) {
    Shared shared = seats[seat];
    if (shared != null && shared.users == 0 && !shared.dialed.isDone()) {
      seats[seat] = null;
      end(shared);
    }
  }

  /** Takes the connection of a seat, or begins a dial. */
  private synchronized Shared join(int seat, Proof proof) {
    if (isClosed) {
      throw closed();
    }
    Shared shared = seats[seat];
    if (shared == null || shared.hasEnded() || !shared.keys.equals(proof.keys())) {
      if (shared != null && shared.users == 0) {
        end(shared);
      }
      shared = dial(seat, proof);
      seats[seat] = shared;
    }
    shared.users++;
    return shared;
  }

  private Shared dial(int seat, Proof proof) {
    if (dialer == null) {
      dialer = new Dialer(threads);
    }
    Dialer own = dialer;
    Shared shared = new Shared(seat, proof.keys());
    shared.dialing =
        tasks.submit(() -> {
          try {
            ManagedChannel channel = own.dial(cluster.node(seat), proof);
            if (!shared.dialed.complete(channel)) {
              channel.shutdownNow();
            }
          } catch (BelfryException e) {
            shared.dialed.completeExceptionally(e);
          } catch (LinkageError e) {
            shared.dialed.completeExceptionally(Libraries.misfit(e));
          } catch (InterruptedException | RuntimeException | Error e) {
            Status status =
                Status.UNAVAILABLE.withDescription("cannot connect to " + address(seat) + ": " + e);
            shared.dialed.completeExceptionally(status.withCause(e).asRuntimeException());
          }
        });
    open.add(shared);
    return shared;
  }

  private void end(Shared shared) {
    open.remove(shared);
    if (shared.dialed.completeExceptionally(closed())) {
      shared.dialing.cancel(true);
    } else if (!shared.dialed.isCompletedExceptionally()) {
      shared.dialed.join().shutdownNow();
    }
  }

  /** Returns the failure of a call after the end of the pool. */
  public static BelfryException closed() {
    return new BelfryException(Status.Code.CANCELLED, "the client is closed");
  }
}
