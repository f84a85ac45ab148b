package example.belfry;

/**
 * Says that the handler has had no effect at all. The same attempt is offered again after a
 * back-off. It counts only as the outermost exception, because the code around it may have had
 * effects of its own.
 */
public class NotStartedException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** Makes the mark with a message for people. */
  public NotStartedException(String message) {
    super(message);
  }

  /** Marks a cause, with a message for people. */
  public NotStartedException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Marks a cause, with its message. */
  public NotStartedException(Throwable cause) {
    super(cause);
  }
}
