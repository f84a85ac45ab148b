package example.belfry.internal.nodes;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import example.belfry.BelfryException;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.Context;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Supplier;

/** A call with one request at one node. One thread reads its answers, and any may abort it. */
public final class Exchange<A> implements AutoCloseable {
  private final ClientCall<?, A> call;
  // Only one answer is requested at a time, so the queue stays short.
  private final BlockingQueue<Supplier<Optional<A>>> events = new LinkedBlockingQueue<>();
  private volatile Metadata headers = new Metadata();
  private volatile Metadata trailers = new Metadata();

  <Q> Exchange(
      Channel channel,
      MethodDescriptor<Q, A> method,
      Q request,
      CallOptions options,
      Metadata sent) {
    // The gRPC context of this thread may be cancelled, which would read as a lost answer.
    Context former = Context.ROOT.attach();
    try {
      ClientCall<Q, A> started = channel.newCall(method, options);
      call = started;
      started.start(new Listener(), sent);
      started.sendMessage(request);
      started.halfClose();
    } finally {
      Context.ROOT.detach(former);
    }
  }

  /** Waits for the next answer. Returns nothing at the end of the call, or throws its failure. */
  public Optional<A> next(long limitNanos) throws InterruptedException {
    call.request(1);
    Supplier<Optional<A>> event = events.poll(limitNanos, NANOSECONDS);
    if (event == null) {
      throw new BelfryException(Status.Code.UNAVAILABLE, "the node does not answer");
    }
    return event.get();
  }

  /** Ends the wait for an answer with a failure. */
  public void abort(BelfryException failure) {
    events.add(() -> {
      throw failure;
    });
  }

  public Metadata headers() {
    return headers;
  }

  public Metadata trailers() {
    return trailers;
  }

  @Override
  public void close() {
    call.cancel("the caller has left", null);
  }

  private final class Listener extends ClientCall.Listener<A> {
    @Override
    public void onHeaders(Metadata received) {
      headers = received;
    }

    @Override
    public void onMessage(A answer) {
      events.add(() -> Optional.of(answer));
    }

    @Override
    public void onClose(Status status, Metadata received) {
      trailers = received;
      events.add(() -> {
        if (status.isOk()) {
          return Optional.empty();
        }
        // The reader makes the exception, so that its stack trace shows the caller.
        throw BelfryException.from(status.asRuntimeException(received));
      });
    }
  }
}
