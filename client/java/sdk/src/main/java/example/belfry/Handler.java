package example.belfry;

/** The work of a schedule. */
@FunctionalInterface
public interface Handler {
  /**
   * Carries out one attempt. It succeeds by returning, so the work must be finished by then. It
   * fails by any exception or error.
   *
   * <p>The thread is interrupted when the attempt must stop, and {@link Run#stopReason} says why. A
   * handler that stops before its work is done must throw.
   *
   * @throws NoRetryException if another attempt cannot help
   * @throws ResultUnknownException if the work may be done
   * @throws UnansweredException if a request with the idempotency key got no answer
   * @throws NotStartedException if nothing has happened yet
   * @throws Exception if the attempt has failed. The retries of the schedule apply.
   */
  void handle(Run run) throws Exception;
}
