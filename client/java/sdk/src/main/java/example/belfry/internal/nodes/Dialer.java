package example.belfry.internal.nodes;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import example.belfry.BelfryException;
import example.belfry.internal.Threads;
import io.grpc.ConnectivityState;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.internal.PickFirstLoadBalancerProvider;
import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import io.grpc.netty.shaded.io.netty.handler.ssl.NotSslRecordException;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContextBuilder;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslProvider;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import javax.net.ssl.SSLException;

/**
 * Opens channels that each lead to one socket address, so the SDK alone chooses the next node. All
 * of them share one thread, which also runs the listeners of their calls.
 */
final class Dialer {
  // TCP repeats a lost SYN after a second. After two, the next address is tried.
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(2);
  // The first handshake loads the classes of Netty and TLS, which takes seconds on a busy machine.
  private static final Duration FIRST_TIMEOUT = Duration.ofSeconds(5);
  private static final int ADDRESSES_MAX = 4;
  // This is the default of limits.message_bytes_max.
  private static final int MESSAGE_BYTES_MAX = 16 << 20;
  // gRPC takes 30 days and more as "never".
  private static final long NEVER_IDLE_DAYS = 30;

  private final EventLoopGroup loop;
  private volatile boolean isWarm;

  // Netty 4.2 has a successor to this class, but an application may manage a gRPC with Netty 4.1.
  @SuppressWarnings("deprecation")
  Dialer(Threads threads) {
    loop =
        new io.grpc.netty.shaded.io.netty.channel.nio.NioEventLoopGroup(
            1, threads.named("network"));
    // A fat jar may keep only one of gRPC's two service files for load balancers.
    LoadBalancerRegistry balancers = LoadBalancerRegistry.getDefaultRegistry();
    if (balancers.getProvider("pick_first") == null) {
      balancers.register(new PickFirstLoadBalancerProvider());
    }
  }

  /** Returns a channel that is ready. After a failure the node has got no call and no token. */
  ManagedChannel dial(Address node, Proof proof) throws InterruptedException {
    InetAddress[] hosts;
    try {
      // Each dial asks again, because a node that comes back may have another address.
      hosts = InetAddress.getAllByName(node.host());
    } catch (UnknownHostException e) {
      throw unreachable(node, "the name is unknown");
    }
    for (int i = 0; ; i++) {
      try {
        return dial(node, new InetSocketAddress(hosts[i], node.port()), new Trust(proof.keys()));
      } catch (BelfryException e) {
        if (i + 1 == Math.min(hosts.length, ADDRESSES_MAX)) {
          throw e;
        }
      }
    }
  }

  /** Ends the thread, and with it all sockets. */
  void close() {
    var _ = loop.shutdownGracefully(0, 1, SECONDS);
  }

  private ManagedChannel dial(Address node, InetSocketAddress socket, Trust trust)
      throws InterruptedException {
    ManagedChannel channel = channelTo(node, socket, trust);
    ConnectivityState state = ConnectivityState.IDLE;
    try {
      state = await(channel);
      if (state == ConnectivityState.READY) {
        return channel;
      }
      if (trust.hasRefused()) {
        throw new OtherCluster(node);
      }
      boolean hasFailed = state == ConnectivityState.TRANSIENT_FAILURE;
      throw unreachable(node, hasFailed ? whyFailed(channel, node) : "no answer in time");
    } finally {
      if (state != ConnectivityState.READY) {
        channel.shutdownNow();
      }
    }
  }

  private ManagedChannel channelTo(Address node, InetSocketAddress socket, Trust trust) {
    NettyChannelBuilder builder =
        NettyChannelBuilder.forAddress(socket)
            .eventLoopGroup(loop)
            .channelType(NioSocketChannel.class)
            .directExecutor()
            .offloadExecutor(Runnable::run)
            .disableRetry()
            .idleTimeout(NEVER_IDLE_DAYS, DAYS)
            .maxInboundMessageSize(MESSAGE_BYTES_MAX);
    if (!node.isSecured()) {
      return builder.usePlaintext().overrideAuthority(node.toString()).build();
    }
    // The JDK's TLS needs no native library, and so no folder from which one may be loaded.
    SslContextBuilder tls =
        GrpcSslContexts.configure(SslContextBuilder.forClient(), SslProvider.JDK);
    try {
      builder.sslContext(tls.protocols("TLSv1.3").trustManager(trust).build());
    } catch (SSLException e) {
      throw unreachable(node, "this JVM has no TLS 1.3: " + e.getMessage());
    }
    return builder.overrideAuthority(trust.serverName()).build();
  }

  /** Waits for the node's first frame of HTTP/2, or the end of the try. */
  private ConnectivityState await(ManagedChannel channel) throws InterruptedException {
    long end = System.nanoTime() + (isWarm ? CONNECT_TIMEOUT : FIRST_TIMEOUT).toNanos();
    while (true) {
      ConnectivityState state = channel.getState(true);
      if (state != ConnectivityState.IDLE && state != ConnectivityState.CONNECTING) {
        isWarm = true;
        return state;
      }
      CountDownLatch changed = new CountDownLatch(1);
      channel.notifyWhenStateChanged(state, changed::countDown);
      if (!changed.await(end - System.nanoTime(), NANOSECONDS)) {
        return state;
      }
    }
  }

  /** Asks a failed channel for the cause, which only a call reveals. The call has no token. */
  private static String whyFailed(ManagedChannel channel, Address node)
      throws InterruptedException {
    try (var probe = Health.watch(channel, new Metadata())) {
      probe.next(CONNECT_TIMEOUT.toNanos());
    } catch (BelfryException e) {
      Throwable cause = e.getCause() == null ? null : Status.fromThrowable(e.getCause()).getCause();
      if (cause instanceof LinkageError error) {
        throw error;
      }
      if (cause instanceof NotSslRecordException) {
        return "the node does not use TLS, so it has no cluster key or this is not its API port";
      }
      if (cause != null && isOfDial(cause)) {
        return cause.getMessage();
      }
      if (node.isSecured() && cause != null) {
        return "the handshake has failed: " + cause;
      }
    }
    return node.isSecured()
        ? "the node has closed the connection"
        : "the node has a cluster key and needs a token, or this is not its API port";
  }

  private static boolean isOfDial(Throwable cause) {
    // Netty adds the address to the failure of a dial, in a subclass of its own.
    return cause instanceof ConnectException
        || cause.getClass().getSimpleName().startsWith("Annotated");
  }

  private static BelfryException unreachable(Address node, String why) {
    return new BelfryException(Status.Code.UNAVAILABLE, "cannot connect to " + node + ": " + why);
  }
}
