package example.belfry.rig;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;

/** Starts programs for tests, and waits for them. */
public final class Programs {
  /** A limit that only a hang reaches. */
  public static final Duration PATIENCE = Duration.ofMinutes(2);

  /** The folder of the repository. Maven runs the tests in that of the module. */
  public static final Path ROOT = Path.of("../../..").toAbsolutePath().normalize();

  /** The exit code of a program, and all that it has printed. */
  public record Ended(int code, String output, String errors) {}

  private static String belfry;

  private Programs() {}

  /** Returns the path of the program of this checkout, or of the one in BELFRY_BINARY. */
  public static synchronized String belfry() throws Exception {
    if (belfry == null) {
      Process script =
          new ProcessBuilder(ROOT.resolve("tests/harness/belfry.sh").toString())
              .redirectError(ProcessBuilder.Redirect.DISCARD)
              .start();
      String path = new String(script.getInputStream().readAllBytes(), UTF_8).strip();
      if (script.waitFor() != 0) {
        throw new AssertionError("tests/harness/belfry.sh has failed: run it to see why");
      }
      belfry = path;
    }
    return belfry;
  }

  /** Returns the command for a main class, in a JVM that starts quickly. */
  public static List<String> java(String classPath, Class<?> main, String... options) {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(List.of("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"));
    command.addAll(List.of(options));
    command.addAll(List.of("-cp", classPath, main.getName()));
    return command;
  }

  public static String classPath() {
    return System.getProperty("java.class.path");
  }

  /** Runs a program to its end. */
  public static Ended run(ProcessBuilder program) throws Exception {
    Path output = Files.createTempFile("belfry", ".out");
    Path errors = Files.createTempFile("belfry", ".err");
    Process process =
        program.redirectOutput(output.toFile()).redirectError(errors.toFile()).start();
    try {
      if (!process.waitFor(PATIENCE.toNanos(), NANOSECONDS)) {
        throw new AssertionError(program.command() + " has not ended: " + Files.readString(errors));
      }
      return new Ended(
          process.exitValue(), Files.readString(output).strip(), Files.readString(errors));
    } finally {
      process.destroyForcibly();
      Files.delete(output);
      Files.delete(errors);
    }
  }

  /** Waits until something is so. */
  public static void until(String what, Callable<Boolean> isSo) throws Exception {
    long end = System.nanoTime() + PATIENCE.toNanos();
    while (!isSo.call()) {
      if (System.nanoTime() - end > 0) {
        throw new AssertionError("it never came true that " + what);
      }
      Thread.sleep(20);
    }
  }

  /** Ends this JVM when its stdin closes, because its parent is gone. */
  public static void endWithParent() {
    Thread watcher =
        new Thread(() -> {
          try {
            System.in.transferTo(OutputStream.nullOutputStream());
          } catch (IOException e) {
            System.err.println("cannot read stdin: " + e);
          }
          Runtime.getRuntime().halt(1);
        });
    watcher.setDaemon(true);
    watcher.start();
  }
}
