package example.belfry.internal.calls;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import belfry.v1.BatchSchedulesResponse;
import example.belfry.BelfryException;
import example.belfry.internal.Nanos;
import example.belfry.internal.Release;
import example.belfry.internal.nodes.Cluster;
import example.belfry.internal.nodes.Connection;
import example.belfry.internal.nodes.Detour;
import example.belfry.internal.nodes.Exchange;
import example.belfry.internal.nodes.Lookout;
import example.belfry.internal.nodes.Pool;
import io.grpc.CallOptions;
import io.grpc.Deadline;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;

/** Takes a call from node to node until one answers, on the thread of its caller. */
public final class Caller implements AutoCloseable {
  // A try gets this time if there are other nodes to ask. It grows with each round, for slow calls.
  private static final Duration TRY_TIMEOUT = Duration.ofSeconds(3);
  // A shorter try would turn a clear "not done" into an unknown outcome.
  private static final Duration TRY_TIME_MIN = Duration.ofMillis(100);
  // A leader is elected within about a second.
  private static final Duration BACKOFF_MAX = Duration.ofSeconds(1);
  private static final Metadata.Key<String> LEVEL =
      Metadata.Key.of("belfry-level", Metadata.ASCII_STRING_MARSHALLER);

  /** The answer to a call, with the headers of the node that gave it. */
  record Answer<A>(A message, Metadata headers) {}

  /** One try at one node. */
  interface Try<T> {
    T at(Connection connection, long since, int round) throws InterruptedException;
  }

  final Pool pool;
  private final Duration callTimeout;
  // The next call begins at this seat.
  private final AtomicInteger seat = new AtomicInteger();

  public Caller(Cluster cluster, Duration callTimeout) {
    this.pool = new Pool(cluster);
    this.callTimeout = callTimeout;
  }

  /** Makes a call with one answer, within the call timeout. */
  public <Q, A> A call(MethodDescriptor<Q, A> method, Q request) {
    return call(method, request, CallOptions.DEFAULT, new Metadata()).message();
  }

  /** Makes a call with one answer. A change keeps its request id in all tries. */
  <Q, A> Answer<A> call(
      MethodDescriptor<Q, A> method, Q given, CallOptions wanted, Metadata headers) {
    CallOptions options =
        wanted.getDeadline() == null ? wanted.withDeadline(deadlineFromNow()) : wanted;
    Request request = Request.of(method, given);
    return persist(
        request,
        options.getDeadline(),
        (connection, since, round) -> {
          boolean mayLeave = request.isRepeatable();
          long limit =
              mayLeave && pool.cluster().size() > 1 ? TRY_TIMEOUT.toNanos() * round : Nanos.FOREVER;
          try (Exchange<A> exchange =
                  connection.exchange(
                      method, request.messageFor(method), options, withLevel(headers));
              Lookout lookout = mayLeave ? connection.lookOut(since, exchange::abort) : null) {
            A answer =
                exchange
                    .next(limit)
                    .orElseThrow(() ->
                        new BelfryException(
                            Status.Code.INTERNAL, "the call has ended without an answer"));
            if (request.isChange() && answer instanceof BatchSchedulesResponse batch) {
              checkKnown(batch);
            }
            return new Answer<>(answer, exchange.headers());
          }
        });
  }

  @Override
  public void close() {
    pool.close();
  }

  Deadline deadlineFromNow() {
    return Deadline.after(Nanos.of(callTimeout), NANOSECONDS);
  }

  /** Gives connections to a try until it succeeds, or another one cannot help. */
  <T> T persist(Request request, Deadline deadline, Try<T> work) {
    long since = System.nanoTime() - Lookout.RECENT.toNanos();
    Tries tries = new Tries(request, pool.cluster().size());
    try {
      while (true) {
        if (Thread.interrupted()) {
          throw new InterruptedException();
        }
        if (deadline.isExpired()) {
          throw tries.outcome(
              new BelfryException(
                  Status.Code.DEADLINE_EXCEEDED, "the deadline of the call has passed"));
        }
        int at = seat.get();
        try (Connection connection = pool.connect(at, since, deadline.timeRemaining(NANOSECONDS))) {
          try {
            return work.at(connection, since, tries.round());
          } catch (BelfryException e) {
            Failure kind = Failure.ofSent(e);
            tries.add(kind, e);
            if (kind == Failure.LOST) {
              connection.suspect();
            }
          } catch (InterruptedException e) {
            tries.add(Failure.LOST, interrupted());
            throw e;
          }
        } catch (BelfryException e) {
          tries.add(Failure.UNREACHABLE, e);
        }
        if (tries.last() instanceof Detour detour) {
          // One election moves a call once.
          since = System.nanoTime();
          seat.set(detour.seat());
        } else if (tries.blamesNode()) {
          // Calls that fail together move on by one node.
          seat.compareAndSet(at, pool.next(at));
        }
        if (pool.isClosed()) {
          throw tries.outcome(Pool.closed());
        }
        long wait =
            Math.max(
                Nanos.of(tries.last().retryAfter()),
                pool.cluster().backoff(tries.count(), BACKOFF_MAX).toNanos());
        if (!tries.mayGoOn()
            || deadline.timeRemaining(NANOSECONDS) < wait + TRY_TIME_MIN.toNanos()) {
          throw tries.outcome();
        }
        NANOSECONDS.sleep(wait);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw tries.outcome(interrupted());
    }
  }

  BelfryException interrupted() {
    return pool.isClosed()
        ? Pool.closed()
        : new BelfryException(Status.Code.CANCELLED, "the call was interrupted");
  }

  static Metadata withLevel(Metadata given) {
    Metadata headers = new Metadata();
    headers.merge(given);
    headers.discardAll(LEVEL);
    headers.put(LEVEL, Integer.toString(Release.FEATURE_LEVEL));
    return headers;
  }

  /** Fails if the outcome of a part is unknown. Upholds SDK-6: the whole batch is sent again. */
  private static void checkKnown(BatchSchedulesResponse batch) {
    for (var result : batch.getResultsList()) {
      if (result.getError().getCode() == Status.Code.UNAVAILABLE.value()) {
        // The details stay behind. NO_LEADER would say that no part was done.
        throw new BelfryException(Status.Code.UNAVAILABLE, result.getError().getMessage());
      }
    }
  }
}
