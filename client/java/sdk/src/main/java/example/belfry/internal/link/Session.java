package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import belfry.v1.ExecutorMessage;
import belfry.v1.ExecutorReply;
import belfry.v1.ExecutorServiceGrpc;
import belfry.v1.Hello;
import belfry.v1.KeepAlive;
import example.belfry.BelfryException;
import example.belfry.internal.Nanos;
import example.belfry.internal.nodes.Connection;
import example.belfry.internal.nodes.Lookout;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/**
 * One stream to the leader. The link's thread writes and keeps the time, and the network's thread
 * reads. No write blocks, and neither thread runs code of the application (ALIVE-1).
 */
final class Session implements AutoCloseable {
  /** The time for a Welcome. An election takes about a second. */
  static final Duration WELCOME_TIMEOUT = Duration.ofSeconds(5);

  // ALIVE-2 sets the number of silent intervals.
  private static final int SILENT_INTERVALS_MAX = 3;
  // After this time without an answer, the next stream repeats a Begin or a completion.
  private static final Duration ANSWER_TIMEOUT = Duration.ofSeconds(30);
  // Notes, extensions and output are gathered for this long.
  private static final Duration NEWS_EVERY = Duration.ofMillis(100);
  // The writer rests after a write. Otherwise each short handler would get a message of its own.
  private static final Duration BATCH_FOR = Duration.ofMillis(1);
  private static final ExecutorMessage KEEP_ALIVE =
      ExecutorMessage.newBuilder().setKeepAlive(KeepAlive.getDefaultInstance()).build();

  private final Connection connection;
  private final Leases leases;
  private final Consumer<ExecutorReply> receiver;
  private final ClientCall<ExecutorMessage, ExecutorReply> call;
  private final AtomicReference<BelfryException> end = new AtomicReference<>();
  private final AtomicBoolean hasHeard = new AtomicBoolean();
  private volatile ExecutorReply greeting;
  private boolean isClosed;
  private Lookout lookout;

  /** Opens the stream. The receiver gets the messages after an accepted Welcome. */
  Session(Connection connection, Leases leases, Consumer<ExecutorReply> receiver) {
    this.connection = connection;
    this.leases = leases;
    this.receiver = receiver;
    call = connection.stream(ExecutorServiceGrpc.getSessionMethod(), new Listener());
  }

  /** Sends Hello, and returns the message with the Welcome. */
  ExecutorReply greet(Hello hello, long since) throws InterruptedException {
    call.sendMessage(ExecutorMessage.newBuilder().setHello(hello).build());
    call.request(1);
    lookout = connection.lookOut(since, this::leave);
    long limit = System.nanoTime() + WELCOME_TIMEOUT.toNanos();
    while (greeting == null) {
      if (limit - System.nanoTime() <= 0) {
        leave(silence());
      }
      throwIfEnded();
      leases.changed.await(limit - System.nanoTime());
    }
    stopLooking();
    return greeting;
  }

  /** Serves the stream, and throws the cause of its end. */
  void serve() throws InterruptedException {
    long interval =
        Nanos.ofMillis(Math.max(1, Integer.toUnsignedLong(greeting.getWelcome().getKeepAliveMs())));
    long tickAt = System.nanoTime() + interval;
    long newsAt = System.nanoTime();
    // Silence is counted, and not timed: a process that was itself stopped has asked only once.
    int silentIntervals = 0;
    call.request(Integer.MAX_VALUE);
    while (true) {
      throwIfEnded();
      if (hasHeard.getAndSet(false)) {
        silentIntervals = 0;
        stopLooking();
      }
      long now = System.nanoTime();
      if (now - tickAt >= 0) {
        tickAt = now - tickAt < interval ? tickAt + interval : now + interval;
        if (++silentIntervals > SILENT_INTERVALS_MAX
            || leases.longestWaitNanos() > ANSWER_TIMEOUT.toNanos()) {
          throw silence();
        }
        if (silentIntervals == 1) {
          lookout = connection.lookOut(now - interval, this::leave);
        }
        call.sendMessage(KEEP_ALIVE);
      }
      if (now - newsAt >= 0) {
        newsAt = now + NEWS_EVERY.toNanos();
        if (call.isReady()) {
          leases.news().forEach(call::sendMessage);
        }
      }
      if (call.isReady()) {
        var messages = leases.outgoing();
        messages.forEach(call::sendMessage);
        if (!messages.isEmpty()) {
          NANOSECONDS.sleep(BATCH_FOR.toNanos());
        }
      }
      long wakeAt = leases.isEmpty() || tickAt - newsAt < 0 ? tickAt : newsAt;
      leases.changed.await(wakeAt - System.nanoTime());
    }
  }

  /** Ends the stream. No message of it reaches the table afterwards. */
  @Override
  public void close() {
    synchronized (this) {
      isClosed = true;
    }
    stopLooking();
    call.cancel("the executor has left the stream", null);
  }

  private void leave(BelfryException cause) {
    end.compareAndSet(null, cause);
    leases.changed.raise();
  }

  private void throwIfEnded() {
    BelfryException cause = end.get();
    if (cause != null) {
      throw cause;
    }
  }

  private void stopLooking() {
    if (lookout != null) {
      lookout.close();
      lookout = null;
    }
  }

  private static BelfryException silence() {
    return new BelfryException(Status.Code.UNAVAILABLE, "the node does not answer");
  }

  private final class Listener extends ClientCall.Listener<ExecutorReply> {
    @Override
    public void onMessage(ExecutorReply reply) {
      synchronized (Session.this) {
        if (isClosed) {
          return;
        }
        if (greeting != null) {
          hasHeard.set(true);
          receiver.accept(reply);
        } else if (reply.hasWelcome()) {
          greeting = reply;
          leases.changed.raise();
        } else {
          call.request(1);
        }
      }
    }

    @Override
    public void onReady() {
      leases.changed.raise();
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      leave(
          status.isOk()
              ? new BelfryException(Status.Code.UNAVAILABLE, "the node has ended the stream")
              : BelfryException.from(status.asRuntimeException(trailers)));
    }
  }
}
