package example.belfry.internal.nodes;

import com.google.protobuf.Empty;
import com.google.protobuf.Int32Value;
import example.belfry.BelfryException;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.protobuf.ProtoUtils;
import java.time.Duration;
import java.util.Optional;

/** The stream of a node's health. */
final class Health implements AutoCloseable {
  // These messages have the wire format of grpc.health.v1, whose library is large.
  private static final MethodDescriptor<Empty, Int32Value> WATCH =
      MethodDescriptor.newBuilder(
              ProtoUtils.marshaller(Empty.getDefaultInstance()),
              ProtoUtils.marshaller(Int32Value.getDefaultInstance()))
          .setType(MethodDescriptor.MethodType.SERVER_STREAMING)
          .setFullMethodName("grpc.health.v1.Health/Watch")
          .build();
  private static final int SERVING = 1;
  private static final Metadata.Key<String> LEADER_AGE =
      Metadata.Key.of("belfry-leader-age-ms", Metadata.ASCII_STRING_MARSHALLER);

  private final Exchange<Int32Value> exchange;
  private boolean hasBegun;
  private boolean serves;
  // The last status began at this time.
  private Long changedAt;

  Health(Connection connection) {
    exchange =
        connection.exchange(WATCH, Empty.getDefaultInstance(), CallOptions.DEFAULT, new Metadata());
  }

  static Exchange<Int32Value> watch(Channel channel, Metadata headers) {
    return new Exchange<>(channel, WATCH, Empty.getDefaultInstance(), CallOptions.DEFAULT, headers);
  }

  /** Waits for a status. Returns false at the end of the stream or of the time. */
  boolean next(long limitNanos) throws InterruptedException {
    Optional<Int32Value> status;
    try {
      status = exchange.next(limitNanos);
    } catch (BelfryException e) {
      return false;
    }
    if (status.isEmpty()) {
      return false;
    }
    serves = status.get().getValue() == SERVING;
    String age = hasBegun ? "0" : exchange.headers().get(LEADER_AGE);
    if (age != null && age.matches("[0-9]{1,12}")) {
      changedAt = System.nanoTime() - Duration.ofMillis(Long.parseLong(age)).toNanos();
    }
    hasBegun = true;
    return true;
  }

  boolean serves() {
    return serves;
  }

  /** Returns true if the node knows a leader that was elected after this time. */
  boolean hasLeaderSince(long since) {
    return serves && changedAt != null && changedAt - since > 0;
  }

  @Override
  public void close() {
    exchange.close();
  }
}
