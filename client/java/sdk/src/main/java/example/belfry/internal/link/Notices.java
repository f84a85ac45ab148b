package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.SECONDS;

import belfry.v1.Completion;
import belfry.v1.Declared;
import belfry.v1.Welcome;
import example.belfry.internal.Log;
import example.belfry.internal.Threads;
import example.belfry.internal.attempt.Offer;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.EnumMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadPoolExecutor;

/** Writes the log of an executor on a thread of its own, so a logger that blocks costs no lease. */
final class Notices {
  // The newest lines are dropped beyond this. A declaration has at most 250 schedules.
  private static final int LINES_MAX = 1024;
  // proto/executors.md sets this time.
  private static final Duration COMPLAIN_EVERY = Duration.ofMinutes(1);
  private static final int NAMED_MAX = 10;

  private final ExecutorService writer;
  private final Map<Level, Long> complainedAt = new EnumMap<>(Level.class);

  Notices(Threads threads) {
    writer =
        new ThreadPoolExecutor(
            1,
            1,
            0,
            SECONDS,
            new ArrayBlockingQueue<>(LINES_MAX),
            threads.named("log"),
            new ThreadPoolExecutor.DiscardPolicy());
  }

  /** Logs an attempt without success, on this thread. The failure may be null. */
  static void ended(Offer offer, Completion.Result result, String message, Throwable failure) {
    if (result == Completion.Result.SUCCEEDED) {
      return;
    }
    boolean isExpected =
        result == Completion.Result.CANCELLED || result == Completion.Result.NOT_STARTED;
    String words = result.name().toLowerCase(Locale.ROOT).replace('_', ' ');
    String text =
        offer.own().getRun()
            + ": attempt "
            + offer.grant().getAttempt()
            + " "
            + words
            + ": "
            + message;
    Log.write(isExpected ? Level.WARNING : Level.ERROR, text, isExpected ? null : failure);
  }

  static String listOf(List<String> names) {
    if (names.size() <= NAMED_MAX) {
      return String.join(", ", names);
    }
    return String.join(", ", names.subList(0, NAMED_MAX))
        + " and "
        + (names.size() - NAMED_MAX)
        + " more";
  }

  void log(Level level, String text) {
    writer.execute(() -> Log.write(level, text, null));
  }

  /** Logs at most one line a minute for each level. */
  synchronized void complain(Level level, String text) {
    Long last = complainedAt.get(level);
    if (last == null || System.nanoTime() - last >= COMPLAIN_EVERY.toNanos()) {
      complainedAt.put(level, System.nanoTime());
      log(level, text);
    }
  }

  /** Logs a Welcome, with the sentences that the former answer lacked (SET-1). */
  void welcomed(Welcome welcome, String address, Declared former) {
    if (welcome.getRefusal().isEmpty()) {
      log(Level.INFO, "connected to " + address);
    } else {
      complain(Level.ERROR, "the executor gets no runs: " + welcome.getRefusal());
    }
    logNew(Level.INFO, welcome.getDeclared().getNotesList(), former.getNotesList());
    logNew(Level.WARNING, welcome.getDeclared().getWarningsList(), former.getWarningsList());
  }

  /** Lets the thread end after the lines that wait. */
  void close() {
    writer.shutdown();
  }

  private void logNew(Level level, List<String> sentences, List<String> known) {
    sentences.stream()
        .filter(sentence -> !known.contains(sentence))
        .forEach(sentence -> log(level, sentence));
  }
}
