package example.belfry;

import static java.util.Objects.requireNonNull;

import belfry.v1.DeclareSchedulesRequest;
import belfry.v1.Hello;
import com.google.protobuf.ByteString;
import com.google.protobuf.CodedOutputStream;
import example.belfry.internal.Owners;
import example.belfry.internal.Release;
import example.belfry.internal.link.Link;
import example.belfry.internal.link.Settings;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadFactory;
import java.util.function.UnaryOperator;

/**
 * Declares the schedules of a program, and is the executor of their runs. Any thread may use it.
 *
 * <pre>{@code
 * BelfryService.builder("billing")
 *     .schedule("pay", ScheduleSpec.cron("@monthly").owesEach(), run -> pay(run.nominalTime()))
 *     .build()
 *     .run();
 * }</pre>
 *
 * <p>A schedule stays while any process of the owner declares it. Use {@link BelfryClient#ensure}
 * for those that come from data. The SDK logs to the {@link System.Logger} "example.belfry".
 */
public final class BelfryService implements AutoCloseable {
  private final Map<String, Handler> handlers;
  private final DeclareSchedulesRequest declaration;
  private final Link link;

  private BelfryService(Settings settings, DeclareSchedulesRequest declaration) {
    this.handlers = settings.handlers();
    this.declaration = declaration;
    this.link = new Link(settings);
  }

  /**
   * Begins a service for an owner, which is usually the name of the program. Belfry creates,
   * changes and retires the owner's schedules to match the code that runs.
   */
  public static Builder builder(String owner) {
    if (owner.isEmpty()) {
      throw new IllegalArgumentException("the owner is empty: give the name of the service");
    }
    return new Builder(owner);
  }

  /** Begins a service that declares no schedules, and only serves handlers. */
  public static Builder builder() {
    return new Builder("");
  }

  /**
   * Begins to take runs, and returns at once. The service waits for a cluster that is down,
   * declares its schedules, and follows each new leader. It keeps the JVM alive until it ends.
   *
   * @throws IllegalStateException if it was started or closed before
   */
  public void start() {
    link.start();
  }

  /**
   * Starts the service, and waits for its end. A shutdown of the JVM, as by SIGTERM, closes it.
   *
   * @throws BelfryException for the causes that {@link #terminated} names
   * @throws InterruptedException after it has closed the service
   */
  public void run() throws InterruptedException {
    Thread hook = new Thread(this::close, "belfry-shutdown");
    Runtime.getRuntime().addShutdownHook(hook);
    try {
      start();
      try (BelfryService closing = this) {
        closing.terminated().get();
      }
    } catch (ExecutionException e) {
      throw BelfryException.from(e.getCause());
    } finally {
      removeUnlessRunning(hook);
    }
  }

  /**
   * Returns a future that completes when a leader has first accepted the service and its schedules.
   * It fails with a {@link BelfryException} if the service ends before that.
   */
  public CompletableFuture<Void> connected() {
    return link.connected();
  }

  /**
   * Returns a future that completes when the service has ended, by a drain of its own or of an
   * operator. It fails with a {@link BelfryException} in two cases:
   *
   * <ul>
   *   <li>The cluster has refused the token or a schedule at the first contact. A later refusal is
   *       only logged, because the service may have results to report. With an owner, so is a
   *       refusal after 5 seconds without a cluster, because the program is serving by then.
   *   <li>Runs were still open 15 seconds after the grace period. The reason is {@link
   *       BelfryException#UNREPORTED}.
   * </ul>
   */
  public CompletableFuture<Void> terminated() {
    return link.terminated();
  }

  /** Returns true while a leader can offer runs to this process. */
  public boolean isConnected() {
    return link.isConnected();
  }

  /** Returns the cluster's last refusal of the token or a schedule, until a leader accepts both. */
  public Optional<BelfryException> refusal() {
    return link.refusal();
  }

  /** Takes no further runs, begins the grace period, and returns at once. */
  public void drain() {
    link.drain();
  }

  /**
   * Drains the service, and waits until its runs are reported. Handlers are interrupted after the
   * grace period. It gives up 15 seconds later, and a handler that has not returned then goes on.
   * {@link #terminated} has the result.
   *
   * <p>An interrupt does not shorten the wait, and the thread stays interrupted. In a handler of
   * this service, the method only drains.
   */
  @Override
  public void close() {
    link.drain();
    link.awaitEnd();
  }

  /**
   * Returns the handler of a name inside its middleware, for {@link example.belfry.testing.Trial}.
   */
  public Optional<Handler> handler(String name) {
    return Optional.ofNullable(handlers.get(name));
  }

  /** Returns the schedules that the service declares. It is empty without an owner. */
  public DeclareSchedulesRequest declaration() {
    return declaration;
  }

  private static void removeUnlessRunning(Thread hook) {
    try {
      Runtime.getRuntime().removeShutdownHook(hook);
    } catch (IllegalStateException expected) {
      // The JVM is shutting down.
    }
  }

  /** The settings, handlers and schedules of a service. */
  public static final class Builder extends ConnectionBuilder<Builder> {
    // The protocol sets this limit. Far above it, the refusal of a node reads like an overload.
    private static final int DECLARATION_BYTES_MAX = 1 << 20;

    private final String owner;
    private final SortedMap<String, Handler> handlers = new TreeMap<>();
    private final SortedMap<String, Definition> schedules = new TreeMap<>();
    private final SortedSet<String> removed = new TreeSet<>();
    private final List<UnaryOperator<Handler>> middleware = new ArrayList<>();
    private Map<String, String> labels = Map.of();
    private String pool = "";
    private String name = "";
    // Runs that are due together should not wait for each other. An idle slot has no thread.
    private int slots = 100;
    // The manual's times for supervisors allow for this grace period.
    private Duration grace = Duration.ofSeconds(30);
    // The default runs a handler on the thread that launches it, which is one of the SDK's pool.
    private Executor executor = Runnable::run;

    private Builder(String owner) {
      this.owner = owner;
    }

    /** Declares a schedule with a handler of its own. Both get the name. */
    public Builder schedule(String name, ScheduleSpec spec, Handler handler) {
      return handler(name, handler).schedule(name, spec, Target.of(name));
    }

    /** Declares a schedule for any handler. */
    public Builder schedule(String name, ScheduleSpec spec, Target target) {
      Definition definition =
          new Definition(requireNonNull(spec, "spec"), requireNonNull(target, "target"));
      if (schedules.putIfAbsent(name, definition) != null) {
        throw new IllegalArgumentException(
            "the schedule " + name + " is added twice: give each its own name");
      }
      return this;
    }

    /** Adds a handler without a schedule, as for reminders. */
    public Builder handler(String name, Handler handler) {
      if (handlers.putIfAbsent(name, requireNonNull(handler, "handler")) != null) {
        throw new IllegalArgumentException(
            "the handler " + name + " is added twice: give each its own name");
      }
      return this;
    }

    /** Adds a handler that gets its payload decoded. */
    public <T> Builder handler(TypedHandler<T> typed, TypedHandler.Body<T> body) {
      return handler(typed.name(), typed.handler(body));
    }

    /** Confirms that these schedules are gone on purpose, if the cluster asks for that. */
    public Builder removed(String... names) {
      removed.addAll(List.of(names));
      return this;
    }

    /** Wraps every handler, as for a span or a metric. The first function is the outermost. */
    public Builder middleware(UnaryOperator<Handler> wrapper) {
      middleware.add(0, requireNonNull(wrapper, "wrapper"));
      return this;
    }

    /** Puts the executor into a pool, and the schedules that it declares. */
    public Builder pool(String pool) {
      this.pool = requireNonNull(pool, "pool");
      return this;
    }

    /**
     * Gives the executor a name that stays across restarts, so that it joins rosters. The default
     * is host and process.
     */
    public Builder name(String name) {
      this.name = requireNonNull(name, "name");
      return this;
    }

    /** Sets the labels by which schedules select executors. */
    public Builder labels(Map<String, String> labels) {
      this.labels = Map.copyOf(labels);
      return this;
    }

    /** Limits the runs that this process has at once. The default is 100. */
    public Builder slots(int slots) {
      if (slots < 1) {
        throw new IllegalArgumentException(
            "slots is " + slots + ": give the number of runs at once, from 1");
      }
      this.slots = slots;
      return this;
    }

    /** Sets the time that runs have after the start of a drain. The default is 30 seconds. */
    public Builder grace(Duration grace) {
      if (grace.isNegative()) {
        throw new IllegalArgumentException("the grace period must not be negative");
      }
      this.grace = grace;
      return this;
    }

    /**
     * Runs each attempt as a task of this executor, which the service never shuts down. An attempt
     * that it rejects is handed back as not started. Give it a thread for each slot, because a
     * queued attempt holds its lease. The default is a pool of daemon threads.
     */
    public Builder executor(Executor executor) {
      this.executor = requireNonNull(executor, "executor");
      return this;
    }

    /**
     * Runs each attempt on a new thread, as of {@code Thread.ofVirtual().factory()}. It replaces
     * the {@link #executor}.
     */
    public Builder threadFactory(ThreadFactory factory) {
      requireNonNull(factory, "factory");
      return executor(task -> factory.newThread(task).start());
    }

    /**
     * Returns a service that has no thread and no connection yet. Handlers get the context class
     * loader of this thread.
     *
     * @throws IllegalArgumentException if the settings do not fit together, or an endpoint or the
     *     token is malformed
     */
    public BelfryService build() {
      if (handlers.isEmpty()) {
        throw new IllegalArgumentException("the service has no handler: add at least one");
      }
      Map<String, Handler> wrapped = new HashMap<>(handlers);
      for (UnaryOperator<Handler> wrapper : middleware) {
        wrapped.replaceAll((_, handler) -> wrapper.apply(handler));
      }
      DeclareSchedulesRequest declaration = declaration();
      ClassLoader loader = Thread.currentThread().getContextClassLoader();
      Hello hello = hello(bytesOf(declaration));
      Settings settings =
          new Settings(cluster(), hello, Map.copyOf(wrapped), executor, loader, grace);
      Owners.add(ownNamespace(), owner);
      return new BelfryService(settings, declaration);
    }

    @Override
    Builder self() {
      return this;
    }

    /** Sorts the entries of maps. The order of {@code Map.of} differs from process to process. */
    private static ByteString bytesOf(DeclareSchedulesRequest declaration) {
      byte[] bytes = new byte[declaration.getSerializedSize()];
      CodedOutputStream output = CodedOutputStream.newInstance(bytes);
      output.useDeterministicSerialization();
      try {
        declaration.writeTo(output);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      return ByteString.copyFrom(bytes);
    }

    private Hello hello(ByteString declaration) {
      return Hello.newBuilder()
          .setExecutorId(UUID.randomUUID().toString())
          .setDisplayName(name)
          .setHasFixedName(!name.isEmpty())
          .setVersion(Release.VERSION)
          .setPool(pool)
          .putAllLabels(labels)
          .setSlots(slots)
          .addNamespaces(ownNamespace())
          .addAllHandlers(handlers.keySet())
          .setDeclaration(declaration)
          .setTakesParams(true)
          .setKnowsItems(true)
          .setSendsOutput(true)
          .setTakesSiblings(true)
          .build();
    }

    /** Gives equal requests for equal schedules, in whatever order they were added. */
    private DeclareSchedulesRequest declaration() {
      if (owner.isEmpty()) {
        if (!schedules.isEmpty() || !removed.isEmpty()) {
          throw new IllegalArgumentException(
              "schedules need an owner: give the builder the name of the service");
        }
        return DeclareSchedulesRequest.getDefaultInstance();
      }
      DeclareSchedulesRequest.Builder request =
          DeclareSchedulesRequest.newBuilder()
              .setName("namespaces/" + ownNamespace() + "/owners/" + owner)
              .addAllRemove(removed);
      schedules.forEach(
          (id, schedule) -> request.addSchedules(schedule.declared(id, ownZone(), pool)));
      DeclareSchedulesRequest declaration = request.build();
      if (declaration.getSerializedSize() > DECLARATION_BYTES_MAX) {
        throw new IllegalArgumentException(
            "the schedules have "
                + declaration.getSerializedSize()
                + " bytes, and the limit is "
                + DECLARATION_BYTES_MAX
                + ": make their payloads smaller");
      }
      return declaration;
    }
  }
}
