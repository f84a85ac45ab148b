package example.belfry.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import example.belfry.BelfryService;
import example.belfry.Handler;
import example.belfry.NoRetryException;
import example.belfry.NotStartedException;
import example.belfry.ResultUnknownException;
import example.belfry.Run;
import example.belfry.ScheduleSpec;
import example.belfry.Target;
import example.belfry.UnansweredException;
import example.belfry.rig.Programs;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.ZoneOffset;
import java.util.Map;
import java.util.concurrent.CountDownLatch;

/**
 * The executor for the conformance suite. It has the handlers that proto/executors.md describes.
 */
public final class ConformanceExecutor {
  private static final Map<String, Handler> HANDLERS =
      Map.of(
          "succeed", run -> {},
          "fail", run -> fail(new IOException(text(run))),
          "unknown", run -> fail(new ResultUnknownException(text(run))),
          "unanswered", run -> fail(new UnansweredException(text(run))),
          "key", run -> fail(new IOException(run.periodKey())),
          "wait", run -> await(run, () -> {}),
          "extend", run -> await(run, run::extend),
          "stubborn", ConformanceExecutor::stubborn,
          "compute", ConformanceExecutor::compute,
          "table", ConformanceExecutor::table);

  private ConformanceExecutor() {}

  public static void main(String[] arguments) throws InterruptedException {
    Programs.endWithParent();
    BelfryService.Builder builder = BelfryService.builder();
    if (System.getenv("BELFRY_CONFORMANCE_DECLARE") != null) {
      builder =
          BelfryService.builder("conformance")
              .schedule(
                  "nightly",
                  ScheduleSpec.cron("0 2 * * *").zone(ZoneOffset.UTC),
                  Target.of("succeed"));
    }
    for (var handler : HANDLERS.entrySet()) {
      builder.handler(handler.getKey(), run -> told(run, handler.getValue()));
    }
    builder
        .handler("blocked", ConformanceExecutor::blocked)
        .slots(8)
        .grace(Duration.ofSeconds(10))
        .namespace("conformance")
        .build()
        .run();
  }

  /** Runs a handler between the two lines that the suite reads. */
  private static void told(Run run, Handler handler) throws Exception {
    System.out.print("began " + run.name() + " " + run.fencingToken() + "\n");
    try {
      run.output().print(text(run));
      handler.handle(run);
    } finally {
      System.out.print("ended " + run.name() + " " + run.fencingToken() + "\n");
    }
  }

  private static void blocked(Run run) throws Exception {
    if (!Files.exists(Path.of(text(run)))) {
      throw new NotStartedException("there is no file " + text(run));
    }
    told(run, HANDLERS.get("succeed"));
  }

  /** Waits for the file that the payload names. */
  private static void await(Run run, Runnable atEachCheck) throws InterruptedException {
    while (!Files.exists(Path.of(text(run)))) {
      atEachCheck.run();
      Thread.sleep(10);
    }
  }

  private static void stubborn(Run run) {
    try {
      await(run, () -> {});
    } catch (InterruptedException e) {
      stubborn(run);
    }
  }

  private static void compute(Run run) {
    long end = System.nanoTime() + Duration.ofMillis(Long.parseLong(text(run))).toNanos();
    while (System.nanoTime() - end < 0) {
      Thread.onSpinWait();
    }
  }

  /** Acts out a case of the table in proto/executors.md. */
  private static void table(Run run) throws Exception {
    String name = text(run);
    if (name.contains(":")) {
      name = name.substring(name.indexOf(':') + 1);
      try {
        new CountDownLatch(1).await();
      } catch (InterruptedException e) {
        if (name.equals("stop")) {
          throw e;
        }
      }
    }
    if (name.equals("item")) {
      name = run.item().orElse("").equals("b") ? "error" : "return";
    }
    if (!name.equals("return")) {
      throw failureOf(name, null);
    }
  }

  private static Exception failureOf(String name, Exception cause) {
    int plus = name.indexOf('+');
    if (plus > 0) {
      return failureOf(name.substring(plus + 1), failureOf(name.substring(0, plus), null));
    }
    String mark = name.replaceFirst("-(cause|context|group)$", "");
    if (name.endsWith("-cause")) {
      return new IOException("payout 7 failed", failureOf(mark, null));
    }
    if (!mark.equals(name)) {
      Exception outer = new IOException("the clean-up failed");
      outer.addSuppressed(failureOf(name.endsWith("-group") ? mark + "-cause" : mark, null));
      return outer;
    }
    return switch (name) {
      case "no-retry" -> new NoRetryException(name, cause);
      case "not-started" -> new NotStartedException(name, cause);
      case "unknown" -> new ResultUnknownException(name, cause);
      case "unanswered" -> new UnansweredException(name, cause);
      default -> new IOException("the disk is full", cause);
    };
  }

  private static void fail(Exception failure) throws Exception {
    throw failure;
  }

  private static String text(Run run) {
    return new String(run.payload(), UTF_8);
  }
}
