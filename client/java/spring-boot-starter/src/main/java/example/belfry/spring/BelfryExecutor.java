package example.belfry.spring;

import example.belfry.BelfryException;
import example.belfry.BelfryService;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.Ordered;

/**
 * Declares the application's schedules when it is ready, takes their runs, and drains when it
 * stops.
 *
 * <p>A refusal by the cluster fails the start. One that comes later is logged as an error, and the
 * executor keeps trying. The drain is in the first phase of a shutdown, so runs still have all
 * beans.
 */
public final class BelfryExecutor
    implements SmartLifecycle, ApplicationListener<ApplicationStartedEvent> {
  private static final Logger LOG = LoggerFactory.getLogger(BelfryExecutor.class);

  /**
   * The start waits this long for the cluster's answer. The first handshake takes seconds in a pod
   * with little CPU.
   */
  private static final Duration ANSWER_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration RETRY_AFTER = Duration.ofMinutes(1);

  private final ApplicationContext context;
  private final BelfryProperties properties;
  private final boolean isEnabled;

  /** Holds the factory between the application's start and its readiness. */
  private final AtomicReference<ServiceFactory> waiting = new AtomicReference<>();

  private volatile ServiceFactory factory;
  private volatile BelfryService service;
  private volatile Throwable refusal;
  private volatile boolean isRunning;
  private Reservations reservations;

  BelfryExecutor(ApplicationContext context, BelfryProperties properties) {
    this.context = context;
    this.properties = properties;
    this.isEnabled = properties.enabled() && (properties.enabledInTests() || !TestRuns.isTest());
  }

  /** The state of the connection. */
  public enum State {
    /** Belfry is switched off, or the application is not ready or has nothing for it. */
    OFF,
    /** The cluster can offer runs to this process. */
    CONNECTED,
    /** The cluster cannot be reached, or the executor has drained. */
    DISCONNECTED,
    /** The cluster has refused the token or the schedules. */
    REFUSED
  }

  /** Returns the state of the connection. */
  public State state() {
    BelfryService current = service;
    if (current == null) {
      return State.OFF;
    }
    if (current.isConnected()) {
      return State.CONNECTED;
    }
    return refusal().isEmpty() ? State.DISCONNECTED : State.REFUSED;
  }

  /** Returns the cluster's reason while the state is REFUSED. */
  public Optional<String> refusal() {
    return Optional.ofNullable(refusal).or(this::lateRefusal).map(Throwable::getMessage);
  }

  /** Checks the methods. Spring makes their tasks only after the start of lifecycle beans. */
  @Override
  @SuppressWarnings("ReferenceEquality")
  public void onApplicationEvent(ApplicationStartedEvent event) {
    if (event.getApplicationContext() != context) {
      return;
    }
    if (!isEnabled) {
      LOG.info(
          "Belfry is off {}, so its methods do not run here",
          properties.enabled() ? "in tests" : "by belfry.enabled");
      return;
    }
    SdkLog.install();
    var made = new ServiceFactory(context, properties);
    if (!made.isIdle()) {
      waiting.set(made);
      remindAfter(ANSWER_TIMEOUT);
    }
  }

  /** Keeps the event on the starting thread, where an exception fails the start. */
  @Override
  public boolean supportsAsyncExecution() {
    return false;
  }

  @Override
  public synchronized void start() {
    isRunning = true;
    if (factory != null) {
      connect();
    }
  }

  @Override
  public void stop() {
    drain().join();
  }

  @Override
  public void stop(Runnable callback) {
    var _ = drain().thenRun(callback);
  }

  @Override
  public boolean isRunning() {
    return isRunning;
  }

  /** Returns a refusal of the first contact, after which the SDK keeps trying. */
  private Optional<BelfryException> lateRefusal() {
    BelfryService current = service;
    return current == null || current.connected().isDone() ? Optional.empty() : current.refusal();
  }

  /** A runner may never return, as that of Spring Shell does. */
  private void remindAfter(Duration time) {
    CompletableFuture.delayedExecutor(time.toMillis(), TimeUnit.MILLISECONDS)
        .execute(() -> {
          if (isRunning && waiting.get() != null) {
            LOG.warn(
                "Belfry's methods do not run until the application is ready. A runner that never returns must call AvailabilityChangeEvent.publish(context, ReadinessState.ACCEPTING_TRAFFIC)");
            remindAfter(RETRY_AFTER);
          }
        });
  }

  private synchronized void connect() {
    if (!isRunning) {
      return;
    }
    BelfryService next = factory.get();
    service = next;
    // Old replicas keep their lock until the cluster has the schedules. Otherwise nobody would do
    // or record a period.
    reservations = new Reservations();
    Reservations own = reservations;
    var _ =
        next.connected()
            .thenRun(() -> {
              refusal = null;
              own.start(factory.locks());
            });
    var _ =
        next.terminated()
            .whenComplete((nothing, failure) -> {
              own.close();
              if (failure != null) {
                ended(next, failure instanceof CompletionException ? failure.getCause() : failure);
              }
            });
    next.start();
  }

  private void awaitAnswer() {
    try {
      service.connected().get(ANSWER_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException refused) {
      throw new IllegalStateException(explain(refused.getCause()), refused.getCause());
    } catch (TimeoutException silence) {
      lateRefusal()
          .ifPresent(refused -> {
            throw new IllegalStateException(explain(refused), refused);
          });
      LOG.warn(
          "Belfry has not answered, so its jobs do not run. The application starts, and connects later. In development, start `belfry dev`");
    } catch (InterruptedException interrupt) {
      Thread.currentThread().interrupt();
    }
  }

  private void ended(BelfryService ended, Throwable failure) {
    if (!isRunning) {
      LOG.warn("Belfry's executor has stopped: {}", failure.getMessage());
      return;
    }
    refusal = failure;
    LOG.error("No scheduled method of Belfry runs in this process. {}", explain(failure));
    CompletableFuture.delayedExecutor(RETRY_AFTER.toMillis(), TimeUnit.MILLISECONDS)
        .execute(() -> reconnect(ended));
  }

  @SuppressWarnings("ReferenceEquality")
  private synchronized void reconnect(BelfryService ended) {
    try {
      if (service == ended) {
        connect();
      }
    } catch (RuntimeException failure) {
      ended(ended, failure);
    }
  }

  private synchronized CompletableFuture<Void> drain() {
    isRunning = false;
    if (service == null) {
      return CompletableFuture.completedFuture(null);
    }
    reservations.drain();
    service.drain();
    return service.terminated().exceptionally(alreadyLogged -> null);
  }

  private static String explain(Throwable refusal) {
    return SdkLog.inSpringTerms("Belfry refuses this application: " + refusal.getMessage());
  }

  /**
   * Connects after the runners and the listeners of ApplicationReadyEvent, which may load data that
   * a waiting run needs.
   */
  final class Readiness
      implements ApplicationListener<AvailabilityChangeEvent<ReadinessState>>, Ordered {
    @Override
    @SuppressWarnings("ReferenceEquality")
    public void onApplicationEvent(AvailabilityChangeEvent<ReadinessState> event) {
      if (event.getSource() != context || event.getState() != ReadinessState.ACCEPTING_TRAFFIC) {
        return;
      }
      ServiceFactory made = waiting.getAndSet(null);
      if (made != null) {
        factory = made;
        connect();
        // The context may have stopped during a runner.
        if (service != null) {
          awaitAnswer();
        }
      }
    }

    /** Comes before the readiness probe, so that a refused release stops its rollout. */
    @Override
    public int getOrder() {
      return HIGHEST_PRECEDENCE;
    }

    @Override
    public boolean supportsAsyncExecution() {
      return false;
    }
  }
}
