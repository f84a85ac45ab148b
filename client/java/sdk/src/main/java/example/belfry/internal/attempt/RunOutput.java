package example.belfry.internal.attempt;

import static java.nio.charset.StandardCharsets.UTF_8;

import belfry.v1.Completion;
import belfry.v1.Output;
import com.google.protobuf.ByteString;
import java.io.PrintWriter;
import java.io.Writer;
import java.util.Arrays;

/** Keeps the end of an attempt's output, without its secrets. Any thread may use it. */
public final class RunOutput {
  // The contract sets this limit.
  private static final int BYTES_MAX = 64 << 10;
  private static final byte[] NOTHING = {};

  // The mask may work long on a large write. The link takes only the monitor, so it does not wait.
  private final Object writing = new Object();
  private volatile Mask mask;
  private PrintWriter writer;
  private boolean hasEnded;
  // A write may end with the first half of a character.
  private String half = "";

  private byte[] tail = NOTHING;
  private int length;
  private long written;

  /** Returns the output from a position on, or else from the first byte that is kept. */
  public synchronized Output.Builder from(long wanted) {
    long first = written - Math.min(length, BYTES_MAX);
    long position = wanted < first || wanted > written ? first : wanted;
    int count = (int) (written - position);
    return Output.newBuilder()
        .setPosition(position)
        .setData(ByteString.copyFrom(tail, length - count, count));
  }

  /** Returns true if the handler has named a secret. */
  public boolean hasSecrets() {
    return mask != null;
  }

  PrintWriter writer() {
    synchronized (writing) {
      if (writer == null) {
        writer =
            new PrintWriter(new Sink()) {
              @Override
              public void close() {
                // The attempt may still write its failure.
              }
            };
      }
      return writer;
    }
  }

  void hide(String name, String value) {
    synchronized (writing) {
      if (mask == null) {
        mask = new Mask();
      }
      mask.add(name, value);
    }
  }

  String masked(String text) {
    synchronized (writing) {
      return mask == null ? text : mask.whole(text);
    }
  }

  /**
   * Puts the output into a completion, and masks and cuts its message. Later writes are dropped.
   */
  void finish(Completion.Builder completion) {
    synchronized (writing) {
      hasEnded = true;
      if (mask != null) {
        keep(mask.rest());
      }
      if (!completion.getMessage().isEmpty()) {
        completion.setMessage(Texts.message(masked(completion.getMessage())));
      }
      if (writer != null) {
        Output.Builder kept = from(0);
        completion
            .setOutputTail(kept.getData())
            .setOutputBytes(kept.getPosition() + kept.getData().size());
      }
    }
  }

  private void take(String piece) {
    synchronized (writing) {
      if (hasEnded || piece.isEmpty()) {
        return;
      }
      String text = half + piece;
      int end = text.length() - (Character.isHighSurrogate(text.charAt(text.length() - 1)) ? 1 : 0);
      half = text.substring(end);
      keep(mask == null ? text.substring(0, end) : mask.take(text.substring(0, end)));
    }
  }

  private void keep(String text) {
    byte[] data = text.getBytes(UTF_8);
    int count = Math.min(data.length, BYTES_MAX);
    synchronized (this) {
      if (length + count > 2 * BYTES_MAX) {
        System.arraycopy(tail, length - BYTES_MAX, tail, 0, BYTES_MAX);
        length = BYTES_MAX;
      }
      if (length + count > tail.length) {
        tail = Arrays.copyOf(tail, Math.min(2 * (length + count), 2 * BYTES_MAX));
      }
      System.arraycopy(data, data.length - count, tail, length, count);
      length += count;
      written += data.length;
    }
  }

  private final class Sink extends Writer {
    @Override
    public void write(char[] characters, int offset, int count) {
      take(new String(characters, offset, count));
    }

    @Override
    public void flush() {}

    @Override
    public void close() {}
  }
}
