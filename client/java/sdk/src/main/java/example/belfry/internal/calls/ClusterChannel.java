package example.belfry.internal.calls;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.MethodDescriptor;
import java.util.concurrent.Semaphore;

/** The channel for generated stubs. Each open call has a thread. */
public final class ClusterChannel extends Channel {
  private static final int CALLS_MAX = 1024;

  private final Caller caller;
  private final Semaphore room = new Semaphore(CALLS_MAX);

  public ClusterChannel(Caller caller) {
    this.caller = caller;
  }

  @Override
  public <Q, A> ClientCall<Q, A> newCall(MethodDescriptor<Q, A> method, CallOptions options) {
    return new ClusterCall<>(caller, room, method, options);
  }

  @Override
  public String authority() {
    return caller.pool.address(0);
  }
}
