package example.belfry;

/** An option of {@link BelfryClient#trigger(String, java.util.Map, java.util.Set)}. */
public enum TriggerOption {
  /** Starts an additional run, whatever work is outstanding. */
  EXTRA,

  /** Runs inside a freeze, which otherwise refuses the trigger. */
  IGNORE_FREEZE
}
