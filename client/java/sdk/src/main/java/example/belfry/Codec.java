package example.belfry;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

/**
 * Turns a payload into bytes and back, with the library of the application:
 *
 * <pre>{@code
 * Codec<Mail> codec = Codec.of(json::writeValueAsBytes, bytes -> json.readValue(bytes, Mail.class));
 * }</pre>
 *
 * <p>The bytes of a declared schedule must be equal in all processes of a release.
 */
public interface Codec<T> {
  /** Returns the bytes of a payload. */
  byte[] encode(T payload) throws Exception;

  /** Returns the payload in some bytes. They are empty if the schedule has no payload. */
  T decode(byte[] bytes) throws Exception;

  /** Returns the codec of two functions. */
  static <T> Codec<T> of(Encoder<T> encoder, Decoder<T> decoder) {
    requireNonNull(encoder, "encoder");
    requireNonNull(decoder, "decoder");
    return new Codec<>() {
      @Override
      public byte[] encode(T payload) throws Exception {
        return encoder.encode(payload);
      }

      @Override
      public T decode(byte[] bytes) throws Exception {
        return decoder.decode(bytes);
      }
    };
  }

  /** Returns the codec of text in UTF-8. */
  static Codec<String> text() {
    return of(text -> text.getBytes(UTF_8), bytes -> new String(bytes, UTF_8));
  }

  /** The half of a codec that writes. */
  @FunctionalInterface
  interface Encoder<T> {
    /** Returns the bytes of a payload. */
    byte[] encode(T payload) throws Exception;
  }

  /** The half of a codec that reads. */
  @FunctionalInterface
  interface Decoder<T> {
    /** Returns the payload in some bytes. */
    T decode(byte[] bytes) throws Exception;
  }
}
