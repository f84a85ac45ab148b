package example.belfry;

/** The cause for which an attempt is told to stop. */
public enum StopReason {
  /** A person or an overlap policy has cancelled the run. */
  CANCELLED,
  /** The timeout of the attempt has passed. */
  TIMED_OUT,
  /** The service is closing, and its grace period is over. */
  GRACE_OVER
}
