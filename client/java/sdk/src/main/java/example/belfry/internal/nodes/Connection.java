package example.belfry.internal.nodes;

import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import java.util.function.Consumer;

/** One use of the connection to a node. Its calls carry the token. */
public final class Connection implements AutoCloseable {
  private static final Metadata.Key<String> AUTHORIZATION =
      Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);

  private final Pool pool;
  private final Pool.Shared shared;
  private final ManagedChannel channel;
  private final Proof proof;
  private boolean isSuspect;

  Connection(Pool pool, Pool.Shared shared, ManagedChannel channel, Proof proof) {
    this.pool = pool;
    this.shared = shared;
    this.channel = channel;
    this.proof = proof;
  }

  /** Sends a request. */
  public <Q, A> Exchange<A> exchange(
      MethodDescriptor<Q, A> method, Q request, CallOptions options, Metadata headers) {
    return new Exchange<>(channel, method, request, options, signed(headers));
  }

  /** Begins a stream. Its listener runs on the thread of the network, and must not block. */
  public <Q, A> ClientCall<Q, A> stream(
      MethodDescriptor<Q, A> method, ClientCall.Listener<A> listener) {
    ClientCall<Q, A> call = channel.newCall(method, CallOptions.DEFAULT);
    call.start(listener, signed(new Metadata()));
    return call;
  }

  /** Calls {@code leave} if an election after a time passes this node by. */
  public Lookout lookOut(long since, Consumer<Detour> leave) {
    return new Lookout(pool, shared.seat, this, since, leave);
  }

  /** Says that the node may be dead. The connection ends after the calls that are under way. */
  public void suspect() {
    isSuspect = true;
  }

  /** Ends this use, and keeps the connection for others unless it is suspect. */
  @Override
  public void close() {
    pool.leave(shared, isSuspect);
  }

  /** Copies headers, except for a token: that of an incoming request must not reach the cluster. */
  private Metadata signed(Metadata given) {
    Metadata headers = new Metadata();
    headers.merge(given);
    headers.discardAll(AUTHORIZATION);
    if (!proof.token().isEmpty()) {
      headers.put(AUTHORIZATION, "Bearer " + proof.token());
    }
    return headers;
  }
}
