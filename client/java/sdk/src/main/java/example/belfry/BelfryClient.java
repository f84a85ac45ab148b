package example.belfry;

import belfry.v1.Schedule;
import io.grpc.Channel;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Set;

/**
 * Makes calls to a cluster. Any thread may use it, and one is enough for a process.
 *
 * <p>A call goes from node to node until one answers, or its time is over. A change gets a request
 * id, so it is carried out once. A call that fails throws {@link BelfryException}. An interrupt
 * ends it with the code CANCELLED, and the thread stays interrupted.
 *
 * <p>If the process has built services of exactly one owner in the namespace, {@code remind} and
 * {@code ensure} name that owner. If it has the handler, no other service gets their runs.
 *
 * <p>It is an interface so that tests can replace it. Later releases may add methods.
 */
public interface BelfryClient extends AutoCloseable {
  /** Begins a client. */
  static Builder builder() {
    return new Builder();
  }

  /**
   * Runs a target once at an instant, or at once if that has passed. A second call with the key
   * moves the reminder. The same instant does not run twice, so the call is safe to repeat. It logs
   * the warnings of the cluster.
   */
  default void remind(String key, Instant at, Target target) {
    remind(key, at, target, ScheduleSpec.defaults());
  }

  /** Sets a reminder with settings, such as {@code ScheduleSpec.defaults().retries(8)}. */
  void remind(String key, Instant at, Target target, ScheduleSpec settings);

  /**
   * Creates a schedule without an owner, such as a customer's, or changes it. The call replaces the
   * target, the rules and the time zone. A pause stays, and so does each setting that it does not
   * name.
   */
  Schedule ensure(String name, ScheduleSpec spec, Target target);

  /** Deletes a reminder or another schedule, if there is one. */
  void forget(String name);

  /**
   * Runs a schedule once, now. Returns the run without waiting for it. A period that waits or is
   * owed goes first, and one that is running or possibly done refuses the call.
   */
  default belfry.v1.Run trigger(String name) {
    return trigger(name, Map.of());
  }

  /** Runs a schedule once with values for its parameters. */
  default belfry.v1.Run trigger(String name, Map<String, String> params) {
    return trigger(name, params, Set.of());
  }

  /** Runs a schedule once with values for its parameters, and with options. */
  belfry.v1.Run trigger(String name, Map<String, String> params, Set<TriggerOption> options);

  /** Returns the namespace of the client, for the resource names in generated calls. */
  String namespace();

  /**
   * Returns the channel for the generated stubs in the package {@code belfry.v1}. Their calls get
   * the same retries and request ids, and {@link BelfryException#from} reads their failures. A
   * watch goes on at another node, behind its last response. Other streams move only before their
   * first response. At most 1024 calls are open at once.
   */
  Channel channel();

  /** Ends the connections, the threads, and the calls that are under way. */
  @Override
  void close();

  /** The settings of a client. */
  final class Builder extends ConnectionBuilder<Builder> {
    // The command line gives a call this time.
    private Duration callTimeout = Duration.ofSeconds(10);

    private Builder() {}

    /** Sets the time for all tries of a call without a deadline. The default is ten seconds. */
    public Builder callTimeout(Duration timeout) {
      if (timeout.isNegative() || timeout.isZero()) {
        throw new IllegalArgumentException("the call timeout must be positive");
      }
      callTimeout = timeout;
      return this;
    }

    /**
     * Returns a client that connects at its first call, so a program can start while the cluster is
     * down.
     *
     * @throws IllegalArgumentException if an endpoint or the token is malformed
     */
    public BelfryClient build() {
      return new ClusterClient(this, callTimeout);
    }

    @Override
    Builder self() {
      return this;
    }
  }
}
