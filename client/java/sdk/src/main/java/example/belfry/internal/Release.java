package example.belfry.internal;

/** The release that this SDK belongs to. A test compares it with the node's. */
public final class Release {
  public static final String VERSION = "0.5.0";

  /** The feature level of the contract. */
  public static final int FEATURE_LEVEL = 11;

  private Release() {}
}
