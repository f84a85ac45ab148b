package example.belfry.internal.attempt;

import belfry.v1.Completion;
import belfry.v1.Completion.Detail;
import belfry.v1.Completion.Result;
import example.belfry.NoRetryException;
import example.belfry.NotStartedException;
import example.belfry.ResultUnknownException;
import example.belfry.StopReason;
import example.belfry.UnansweredException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.EnumSet;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.function.Supplier;

/**
 * The way in which code has ended, judged by the table "Results of handlers" in proto/executors.md.
 *
 * @param failure the exception or error, or null after a return
 * @param marks the facts that the failure says about its run
 */
record Ending(Throwable failure, Set<Mark> marks) {
  // This limit is far above any batch of suppressed exceptions, but getCause can invent new ones.
  private static final int SEARCHED_MAX = 250_000;
  private static final Ending RETURNED = new Ending(null, Set.of());

  enum Mark {
    NO_RETRY,
    NOT_STARTED,
    UNKNOWN,
    UNANSWERED,
    CRASHED
  }

  /** The cause for which code was told to end, with the words of the person who cancelled it. */
  record Stop(StopReason reason, String detail) {
    String words() {
      return switch (reason) {
        case CANCELLED -> "the run was cancelled" + (detail.isEmpty() ? "" : ": " + detail);
        case TIMED_OUT -> "the attempt timeout has passed";
        case GRACE_OVER -> "the executor is stopping, and its grace period is over";
      };
    }
  }

  static Ending of(Throwable failure) {
    return failure == null ? RETURNED : new Ending(failure, marksIn(failure));
  }

  /** Gives the most cautious result. The stop is null if the code was not told to end. */
  Completion.Builder completion(Stop stop) {
    Completion.Builder completion = Completion.newBuilder();
    StopReason reason = stop == null ? null : stop.reason();
    boolean isLate = reason == StopReason.TIMED_OUT;
    if (failure == null) {
      return completion.setResult(Result.SUCCEEDED);
    }
    completion.setResult(Result.FAILED).setMessage(words(stop));
    boolean hasNotStarted = marks.equals(Set.of(Mark.NOT_STARTED));
    // An unanswered request that must not be sent again stays unknown.
    if (marks.contains(Mark.UNKNOWN) || marks.containsAll(Set.of(Mark.UNANSWERED, Mark.NO_RETRY))) {
      completion.setDetail(Detail.UNKNOWN);
    } else if (isLate && hasNotStarted) {
      completion.setDetail(Detail.BLOCKED);
    } else if (isLate) {
      completion.setResult(Result.TIMED_OUT);
    } else if (marks.contains(Mark.UNANSWERED)) {
      completion.setDetail(Detail.UNANSWERED);
    } else if (marks.contains(Mark.NO_RETRY)) {
      completion.setNonRetryable(true);
    } else if (reason == StopReason.CANCELLED && !marks.contains(Mark.CRASHED)) {
      // Many libraries report an interrupt by an exception of their own.
      completion.setResult(Result.CANCELLED);
    } else if (hasNotStarted) {
      completion.setResult(Result.NOT_STARTED).setDetail(Detail.BLOCKED);
    }
    if (reason == StopReason.GRACE_OVER && completion.getDetail() == Detail.DETAIL_UNSPECIFIED) {
      completion.setDetail(Detail.KILLED);
    }
    return completion;
  }

  /** Returns the stack trace for the run's output. A stop and a mere mark have none. */
  String trace() {
    if (failure instanceof InterruptedException || marks.contains(Mark.NOT_STARTED)) {
      return "";
    }
    return guarded(
        () -> {
          StringWriter text = new StringWriter();
          failure.printStackTrace(new PrintWriter(text));
          return text.toString();
        },
        "");
  }

  private String words(Stop stop) {
    if (stop != null && (failure == null || failure instanceof InterruptedException)) {
      return stop.words();
    }
    String text =
        guarded(
            () -> isBareMark() ? failure.getMessage() : failure.toString(),
            failure.getClass().getName());
    return stop == null ? text : stop.words() + ": " + text;
  }

  /** Returns true if the name of the failure's class says nothing that the result does not say. */
  private boolean isBareMark() {
    return !marks.isEmpty()
        && failure.getClass().getPackageName().equals(StopReason.class.getPackageName());
  }

  private static Set<Mark> marksIn(Throwable failure) {
    Set<Mark> marks = EnumSet.noneOf(Mark.class);
    // A caller may have had effects of its own, so this mark does not count inside another failure.
    if (failure instanceof NotStartedException) {
      marks.add(Mark.NOT_STARTED);
    } else if (failure instanceof Error) {
      marks.add(Mark.CRASHED);
    }
    Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
    Deque<Throwable> open = new ArrayDeque<>();
    open.add(failure);
    while (!open.isEmpty() && seen.size() < SEARCHED_MAX) {
      Throwable next = open.remove();
      if (!seen.add(next)) {
        continue;
      }
      if (next instanceof NoRetryException) {
        marks.add(Mark.NO_RETRY);
      } else if (next instanceof ResultUnknownException) {
        marks.add(Mark.UNKNOWN);
      } else if (next instanceof UnansweredException) {
        marks.add(Mark.UNANSWERED);
      }
      open.add(guarded(next::getCause, next));
      Collections.addAll(open, next.getSuppressed());
    }
    return marks;
  }

  /** Calls a method of a failure. That is code of the application, and may itself fail. */
  private static <T> T guarded(Supplier<T> method, T otherwise) {
    try {
      T value = method.get();
      return value == null ? otherwise : value;
    } catch (RuntimeException | Error e) {
      return otherwise;
    }
  }
}
