package example.belfry.internal.link;

import belfry.v1.Hello;
import example.belfry.BelfryException;
import example.belfry.StopReason;
import example.belfry.internal.Libraries;
import example.belfry.internal.Nanos;
import example.belfry.internal.Threads;
import example.belfry.internal.nodes.Pool;
import io.grpc.Status;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * The life of an executor, by the rules of proto/executors.md: its start, its drain and its end. It
 * owns one platform thread, which dials, writes and sends the keep-alives.
 */
public final class Link {
  // After the grace period, code has this time to end and to be reported. The manual allows for it.
  private static final Duration LAST_WORDS = Duration.ofSeconds(15);
  // Only a thread that runs code of the application needs this long after the last report.
  private static final Duration THREADS_END_WITHIN = Duration.ofSeconds(2);

  private final Settings settings;
  private final Threads threads = new Threads();
  private final Notices notices = new Notices(threads);
  private final CompletableFuture<Void> connected = new CompletableFuture<>();
  private final CompletableFuture<Void> terminated = new CompletableFuture<>();
  private final Pool pool;
  private final Runner runner;
  private final Leases leases;
  private final Dialing dialing;
  private final Thread thread = new Thread(null, this::live, "belfry-link", 0, false);

  private boolean hasStarted;
  private volatile boolean isDraining;
  private volatile boolean wasWelcomed;
  private boolean isEnding;

  public Link(Settings settings) {
    this.settings = settings;
    pool = new Pool(settings.cluster());
    runner = new Runner(settings, threads);
    leases = new Leases(settings, runner, this::end);
    dialing = new Dialing(pool, leases, notices, this::welcomed);
    thread.setDaemon(false);
  }

  public synchronized void start() {
    if (hasStarted || isDraining) {
      throw new IllegalStateException("a service starts only once: build a new one");
    }
    hasStarted = true;
    thread.start();
  }

  public CompletableFuture<Void> connected() {
    return connected.copy();
  }

  public CompletableFuture<Void> terminated() {
    return terminated.copy();
  }

  public boolean isConnected() {
    return !isDraining && dialing.getsOffers();
  }

  public Optional<BelfryException> refusal() {
    return dialing.refusal();
  }

  /** Begins the grace period, at the first call. */
  public void drain() {
    boolean isRunning;
    synchronized (this) {
      if (isDraining) {
        return;
      }
      isDraining = true;
      isRunning = hasStarted;
    }
    if (!isRunning) {
      announce(null);
      return;
    }
    leases.drain();
    List<String> names = leases.names();
    if (names.isEmpty()) {
      return;
    }
    // SIGKILL leaves no time to log, so the runs at risk are named now.
    notices.log(Level.WARNING, "stopping, and waiting for runs: " + Notices.listOf(names));
    runner.later(
        settings.grace(),
        () -> {
          runner.later(LAST_WORDS, this::end);
          runner.stopAll(StopReason.GRACE_OVER);
        });
  }

  /** Waits for the end of a drain, which has its own limit. A handler cannot wait for itself. */
  public void awaitEnd() {
    if (!runner.isInHandler()) {
      Threads.join(thread, System.nanoTime() + Nanos.FOREVER);
    }
  }

  private void live() {
    BelfryException failure = null;
    try {
      dialing.run(named(settings.hello()));
    } catch (InterruptedException e) {
      failure = unreported();
    } catch (BelfryException e) {
      failure = e;
    } catch (LinkageError e) {
      failure = Libraries.misfit(e);
    } catch (RuntimeException | Error e) {
      failure =
          BelfryException.from(
              Status.INTERNAL.withDescription(e.toString()).withCause(e).asRuntimeException());
    }
    synchronized (this) {
      isEnding = true;
      Thread.interrupted();
    }
    if (failure != null) {
      notices.log(Level.ERROR, "the executor has ended: " + failure.getMessage());
    }
    try {
      // Code that still runs has lost its lease.
      runner.stopAll(StopReason.GRACE_OVER);
      pool.close();
      runner.close();
      notices.close();
      threads.join(THREADS_END_WITHIN);
    } finally {
      announce(failure);
    }
  }

  /** Ends the dialling, at the first call. */
  private synchronized void end() {
    if (!isEnding) {
      isEnding = true;
      thread.interrupt();
    }
  }

  private void welcomed() {
    wasWelcomed = true;
    // The future runs code of the application.
    runner.aside(() -> connected.complete(null));
  }

  /** Completes both futures. The failure is null after a clean end. */
  private void announce(BelfryException failure) {
    if (!wasWelcomed) {
      connected.completeExceptionally(
          failure != null
              ? failure
              : new BelfryException(
                  Status.Code.CANCELLED, "the service was closed before it had connected"));
    }
    if (failure == null) {
      terminated.complete(null);
    } else {
      terminated.completeExceptionally(failure);
    }
  }

  private BelfryException unreported() {
    List<String> names = leases.names();
    if (names.isEmpty()) {
      return null;
    }
    return new BelfryException(
        Status.Code.DEADLINE_EXCEEDED,
        BelfryException.UNREPORTED,
        "runs were not reported, and may become UNKNOWN: " + Notices.listOf(names));
  }

  /** Fills in the default name. It may need a name server, so the builder does not ask for it. */
  private static Hello named(Hello hello) {
    if (hello.getHasFixedName()) {
      return hello;
    }
    String host;
    try {
      host = InetAddress.getLocalHost().getHostName();
    } catch (UnknownHostException e) {
      host = System.getenv().getOrDefault("HOSTNAME", "java");
    }
    return hello.toBuilder().setDisplayName(host + "-" + ProcessHandle.current().pid()).build();
  }
}
