package example.belfry;

/**
 * Marks a failure that no further attempt can fix. It also counts as a cause or a suppressed
 * exception.
 */
public class NoRetryException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** Makes the mark with a message for people. */
  public NoRetryException(String message) {
    super(message);
  }

  /** Marks a cause, with a message for people. */
  public NoRetryException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Marks a cause, with its message. */
  public NoRetryException(Throwable cause) {
    super(cause);
  }
}
