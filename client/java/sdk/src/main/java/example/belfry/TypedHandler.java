package example.belfry;

import static java.util.Objects.requireNonNull;

/**
 * The name of a handler, with the type of its payload. Senders and the handler share one constant,
 * so the compiler checks both.
 */
public final class TypedHandler<T> {
  private final String name;
  private final Codec<T> codec;

  private TypedHandler(String name, Codec<T> codec) {
    this.name = requireNonNull(name, "name");
    this.codec = requireNonNull(codec, "codec");
  }

  /** Ties a name to a codec. */
  public static <T> TypedHandler<T> of(String name, Codec<T> codec) {
    return new TypedHandler<>(name, codec);
  }

  /** Returns the name of the handler. */
  public String name() {
    return name;
  }

  /**
   * Returns the target for a payload.
   *
   * @throws IllegalArgumentException if the codec cannot encode it
   */
  public Target with(T payload) {
    try {
      return Target.of(name, codec.encode(payload));
    } catch (Exception e) {
      throw new IllegalArgumentException("cannot encode the payload for " + name, e);
    }
  }

  /** Returns a handler that decodes its payload. One that it cannot read fails without a retry. */
  public Handler handler(Body<T> body) {
    requireNonNull(body, "body");
    return run -> body.handle(run, decode(run.payload()));
  }

  private T decode(byte[] payload) {
    try {
      return codec.decode(payload);
    } catch (Exception e) {
      throw new NoRetryException("cannot decode the payload: " + e, e);
    }
  }

  /** A {@link Handler} that also gets the decoded payload. */
  @FunctionalInterface
  public interface Body<T> {
    /** Carries out one attempt, as {@link Handler#handle} does. */
    void handle(Run run, T payload) throws Exception;
  }
}
