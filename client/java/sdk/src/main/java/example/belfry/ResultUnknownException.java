package example.belfry;

/**
 * Says that the work may or may not be done. The run becomes UNKNOWN, unless its schedule has
 * another policy. It also counts as a cause or a suppressed exception, and goes before all other
 * marks.
 */
public class ResultUnknownException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** Makes the mark with a message for people. */
  public ResultUnknownException(String message) {
    super(message);
  }

  /** Marks a cause, with a message for people. */
  public ResultUnknownException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Marks a cause, with its message. */
  public ResultUnknownException(Throwable cause) {
    super(cause);
  }
}
