package example.belfry.internal.calls;

import example.belfry.BelfryException;
import example.belfry.internal.nodes.Pool;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Context;
import io.grpc.Deadline;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;

/** The call of a generated stub. A thread of the pool makes its tries, and tells the listener. */
final class ClusterCall<Q, A> extends ClientCall<Q, A> {
  private final Caller caller;
  private final Semaphore room;
  private final MethodDescriptor<Q, A> method;
  private final CallOptions options;
  private final Executor callbacks;
  private final Context context = Context.current();
  private final Context.CancellationListener onContextEnd =
      _ -> cancel("the context has ended", null);
  private Listener<A> listener;
  private Metadata headers;
  private Q request;
  private boolean hasSentHeaders;

  private long demand;
  private boolean hasBegun;
  private Thread thread;
  private Status cancellation;
  private final Queue<Runnable> events = new ArrayDeque<>();
  private boolean isTelling;

  ClusterCall(Caller caller, Semaphore room, MethodDescriptor<Q, A> method, CallOptions given) {
    this.caller = caller;
    this.room = room;
    this.method = method;
    // A blocking stub waits for tasks of its executor. The tries must not use that one.
    callbacks = Objects.requireNonNullElse(given.getExecutor(), Runnable::run);
    Deadline deadline = given.getDeadline();
    if (context.getDeadline() != null) {
      deadline = deadline == null ? context.getDeadline() : deadline.minimum(context.getDeadline());
    }
    options = CallOptions.DEFAULT.withDeadline(deadline);
  }

  @Override
  public void start(Listener<A> listener, Metadata headers) {
    this.listener = listener;
    this.headers = headers;
    context.addListener(onContextEnd, Runnable::run);
    if (!method.getType().clientSendsOneMessage() && claim()) {
      fail(
          new BelfryException(
              Status.Code.UNIMPLEMENTED,
              "a client cannot call " + method.getFullMethodName() + ": use a BelfryService"));
    }
  }

  @Override
  public synchronized void request(int count) {
    demand += count;
    notifyAll();
  }

  @Override
  public void sendMessage(Q message) {
    request = message;
  }

  @Override
  public void halfClose() {
    if (!claim()) {
      return;
    }
    if (!room.tryAcquire()) {
      fail(
          new BelfryException(
              Status.Code.RESOURCE_EXHAUSTED, "the client has too many open calls"));
      return;
    }
    try {
      caller.pool.tasks().execute(this::carryOut);
    } catch (RejectedExecutionException e) {
      room.release();
      fail(Pool.closed());
    }
  }

  @Override
  public void cancel(String message, Throwable cause) {
    Status status = Status.CANCELLED.withDescription(message).withCause(cause);
    synchronized (this) {
      cancellation = status;
      if (thread != null) {
        thread.interrupt();
      }
    }
    if (listener != null && claim()) {
      close(status, new Metadata());
    }
  }

  /** Returns true for the first caller, who must close the call. */
  private synchronized boolean claim() {
    boolean isFirst = !hasBegun;
    hasBegun = true;
    return isFirst;
  }

  private void carryOut() {
    synchronized (this) {
      thread = Thread.currentThread();
      if (cancellation != null) {
        thread.interrupt();
      }
    }
    BelfryException failure = null;
    Caller.Answer<A> only = null;
    try {
      if (method.getType().serverSendsOneMessage()) {
        only = caller.call(method, request, options, headers);
        awaitDemand();
      } else {
        new Responses<>(caller, method, request, options, headers, this::deliverOnDemand).deliver();
      }
    } catch (InterruptedException e) {
      // The answer is there, and a cancel cannot undo the call.
    } catch (RuntimeException | Error e) {
      failure = BelfryException.from(e);
    }
    synchronized (this) {
      thread = null;
      Thread.interrupted();
    }
    room.release();
    if (failure != null) {
      fail(failure);
      return;
    }
    if (only != null) {
      deliver(only);
    }
    close(Status.OK, new Metadata());
  }

  private void deliverOnDemand(Caller.Answer<A> answer) throws InterruptedException {
    awaitDemand();
    deliver(answer);
  }

  private synchronized void awaitDemand() throws InterruptedException {
    while (demand == 0) {
      wait();
    }
    demand--;
  }

  private void deliver(Caller.Answer<A> answer) {
    if (!hasSentHeaders) {
      hasSentHeaders = true;
      tell(() -> listener.onHeaders(answer.headers()));
    }
    tell(() -> listener.onMessage(answer.message()));
  }

  /** Keeps the node's trailers, so that gRPC's own tools find the details of a refusal. */
  private void fail(BelfryException failure) {
    Metadata trailers =
        failure.getCause() == null ? null : Status.trailersFromThrowable(failure.getCause());
    Status status =
        failure.code().toStatus().withDescription(failure.getMessage()).withCause(failure);
    close(status, trailers == null ? new Metadata() : trailers);
  }

  private void close(Status status, Metadata trailers) {
    context.removeListener(onContextEnd);
    tell(() -> listener.onClose(status, trailers));
  }

  /** Calls the listener in order, even if the stub's executor has many threads. */
  private void tell(Runnable event) {
    synchronized (this) {
      events.add(context.wrap(event));
      if (isTelling) {
        return;
      }
      isTelling = true;
    }
    callbacks.execute(() -> {
      for (Runnable next = nextEvent(); next != null; next = nextEvent()) {
        try {
          next.run();
        } catch (RuntimeException | Error e) {
          cancel("the listener has failed", e);
        }
      }
    });
  }

  private synchronized Runnable nextEvent() {
    isTelling = !events.isEmpty();
    return events.poll();
  }
}
