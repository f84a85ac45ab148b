package example.belfry;

/**
 * Says that a request with the run's idempotency key got no answer. The retries apply, and after
 * the last one the result is unknown. It also counts as a cause or a suppressed exception. After
 * the attempt's timeout the attempt is TIMED_OUT instead, so give the request a shorter deadline.
 */
public class UnansweredException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** Makes the mark with a message for people. */
  public UnansweredException(String message) {
    super(message);
  }

  /** Marks a cause, with a message for people. */
  public UnansweredException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Marks a cause, with its message. */
  public UnansweredException(Throwable cause) {
    super(cause);
  }
}
