package example.belfry.internal.calls;

import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Message;
import example.belfry.BelfryException;
import example.belfry.internal.Nanos;
import example.belfry.internal.nodes.Connection;
import example.belfry.internal.nodes.Exchange;
import example.belfry.internal.nodes.Lookout;
import io.grpc.CallOptions;
import io.grpc.Deadline;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.time.Duration;
import java.util.Optional;

/**
 * A call with many answers. It moves to another node before its first answer, and a watch does so
 * at any time.
 *
 * <p>Upholds SDK-5: each new stream of a watch begins behind the last response that was delivered.
 */
final class Responses<Q, A> {
  // A watch gets a response every few seconds, also without changes.
  private static final Duration SILENCE_MAX = Duration.ofSeconds(15);

  /** The reader of the answers. It may block. */
  interface Receiver<A> {
    void accept(Caller.Answer<A> answer) throws InterruptedException;
  }

  private final Caller caller;
  private final MethodDescriptor<Q, A> method;
  private final CallOptions options;
  private final Metadata headers;
  private final Receiver<A> receiver;
  // Only the request of a watch has this field.
  private final FieldDescriptor startRevision;
  private Request request;

  Responses(
      Caller caller,
      MethodDescriptor<Q, A> method,
      Q given,
      CallOptions options,
      Metadata headers,
      Receiver<A> receiver) {
    this.caller = caller;
    this.method = method;
    this.options = options;
    this.headers = Caller.withLevel(headers);
    this.receiver = receiver;
    request = Request.of(method, given);
    startRevision = request.message().getDescriptorForType().findFieldByName("start_revision");
  }

  /** Delivers all answers, or throws the failure of the call. */
  void deliver() {
    while (true) {
      Deadline deadline = caller.deadlineFromNow();
      if (options.getDeadline() != null) {
        deadline = deadline.minimum(options.getDeadline());
      }
      Optional<BelfryException> end =
          caller.persist(
              request, deadline, (connection, since, round) -> follow(connection, since));
      if (end.isEmpty()) {
        return;
      }
      // The token may have been replaced since the stream began.
      Failure kind = Failure.ofSent(end.get());
      boolean mayPass =
          kind == Failure.LOST
              || kind == Failure.NO_LEADER
              || end.get().code() == Status.Code.UNAUTHENTICATED;
      if (!isWatch() || !mayPass) {
        throw end.get();
      }
    }
  }

  /**
   * Reads the stream of one node. Throws a failure before its first answer, and returns a later
   * one.
   */
  private Optional<BelfryException> follow(Connection connection, long since)
      throws InterruptedException {
    try (Exchange<A> exchange =
        connection.exchange(method, request.messageFor(method), options, headers)) {
      Optional<A> answer = next(connection, exchange, since);
      try {
        while (answer.isPresent()) {
          receiver.accept(new Caller.Answer<>(answer.get(), exchange.headers()));
          advance((Message) answer.get());
          answer =
              isWatch()
                  ? next(connection, exchange, System.nanoTime())
                  : exchange.next(Nanos.FOREVER);
        }
        return Optional.empty();
      } catch (BelfryException e) {
        if (Failure.ofSent(e) == Failure.LOST) {
          connection.suspect();
        }
        return Optional.of(e);
      }
    }
  }

  private Optional<A> next(Connection connection, Exchange<A> exchange, long since)
      throws InterruptedException {
    try (Lookout lookout = connection.lookOut(since, exchange::abort)) {
      Optional<A> answer = exchange.next(isWatch() ? SILENCE_MAX.toNanos() : Nanos.FOREVER);
      if (answer.isEmpty() && isWatch()) {
        throw new BelfryException(Status.Code.UNAVAILABLE, "the node has ended the watch");
      }
      return answer;
    }
  }

  private void advance(Message answer) {
    FieldDescriptor revision = answer.getDescriptorForType().findFieldByName("revision");
    if (isWatch() && revision != null) {
      long start =
          Math.max(
              (Long) request.message().getField(startRevision), (Long) answer.getField(revision));
      request =
          new Request(
              request.message().toBuilder().setField(startRevision, start).build(), false, true);
    }
  }

  private boolean isWatch() {
    return startRevision != null;
  }
}
