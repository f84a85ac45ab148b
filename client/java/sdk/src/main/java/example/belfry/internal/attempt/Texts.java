package example.belfry.internal.attempt;

import static java.nio.charset.StandardCharsets.UTF_8;

/** Shortens texts to the limits of the contract. */
public final class Texts {
  private static final int MESSAGE_BYTES_MAX = 1024;

  private Texts() {}

  /** Makes a text fit for a completion (RESULT-3). */
  public static String message(String text) {
    return cut(text, MESSAGE_BYTES_MAX);
  }

  /** Cuts a text between two characters, to so many bytes of UTF-8. */
  static String cut(String text, int bytesMax) {
    byte[] bytes = text.substring(0, Math.min(text.length(), bytesMax + 1)).getBytes(UTF_8);
    int end = Math.min(bytes.length, bytesMax);
    while (end < bytes.length && (bytes[end] & 0xC0) == 0x80) {
      end--;
    }
    return new String(bytes, 0, end, UTF_8);
  }
}
