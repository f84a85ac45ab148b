package example.belfry;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.Run.State;
import example.belfry.programs.Sleeper;
import example.belfry.rig.FatJar;
import example.belfry.rig.Nodes;
import example.belfry.rig.Programs;
import example.belfry.rig.Runs;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Whole programs, each in a JVM of its own and from a fat jar without service files. */
class ProcessTest {
  @TempDir Path folder;
  private Nodes nodes;
  private Process process;

  @BeforeEach
  void startNode() throws Exception {
    nodes = new Nodes(folder, 1, Nodes.Key.WITHOUT).start();
  }

  @AfterEach
  void endAll() {
    if (process != null) {
      process.destroyForcibly();
    }
    nodes.close();
  }

  @Test
  void aDrainOfTheOperatorLeavesNoThreadAndNoWarning() throws Exception {
    start(nodes.endpoints().get(0), Programs.java(FatJar.path(), Sleeper.class), "0");
    awaitLine("connected");
    nodes.ask("schedule", "trigger", "sleep", "--wait");
    nodes.ask("executor", "drain", "sleeper");

    assertThat(Runs.valueOf(process.onExit()).exitValue()).as(output()).isZero();
    assertThat(output()).contains("left at once: []").doesNotContain("Exception", "SEVERE");
  }

  @Test
  void keepAlivesAndTheLogGoOnWhileTheJvmShutsDown() throws Exception {
    // The handler outlasts its lease of 5 seconds.
    start(nodes.endpoints().get(0), Programs.java(FatJar.path(), Sleeper.class), "8");
    awaitLine("connected");
    try (BelfryClient client = BelfryClient.builder().endpoints(nodes.endpoints()).build()) {
      belfry.v1.Run run = client.trigger("sleep");
      awaitLine("began");
      // Process.destroy would also close stdin.
      process.toHandle().destroy();

      assertThat(Runs.ended(client, run).getState()).isEqualTo(State.SUCCEEDED);
      assertThat(Runs.valueOf(process.onExit()).exitValue()).isEqualTo(128 + 15);
      assertThat(output()).contains("stopping, and waiting for runs: " + run.getName());
    }
  }

  @Test
  void eachDialLooksTheNameUpAgain() throws Exception {
    String[] node = nodes.endpoints().get(0).split(":", 2);
    Path hosts = nodes.write("hosts", "127.63.0.1 node.belfry.test\n");
    start(
        "node.belfry.test:" + node[1],
        Programs.java(FatJar.path(), Sleeper.class, "-Djdk.net.hosts.file=" + hosts),
        "0");
    awaitLine("start `belfry dev`: cannot connect to node.belfry.test");

    nodes.write("hosts", node[0] + " node.belfry.test\n");
    awaitLine("connected to node.belfry.test");
  }

  @Test
  void aRefusalThatComesLateIsTriedAgain() throws Exception {
    // Another owner has the name of the program's schedule.
    try (BelfryService other =
        BelfryService.builder("other")
            .endpoints(nodes.endpoints())
            .schedule("sleep", ScheduleSpec.byHand(), run -> {})
            .build()) {
      other.start();
      Runs.valueOf(other.connected());
    }
    nodes.signal(0, "STOP");
    start(nodes.endpoints().get(0), Programs.java(FatJar.path(), Sleeper.class), "0");
    awaitLine("the executor has no leader");
    nodes.signal(0, "CONT");
    awaitLine("is refused, and keeps trying");
    assertThat(output()).contains("its jobs do not run");

    nodes.ask("owner", "delete", "other");
    awaitLine("connected to");
  }

  private void start(String endpoint, List<String> java, String... arguments) throws Exception {
    ProcessBuilder program =
        new ProcessBuilder(java)
            .redirectErrorStream(true)
            .redirectOutput(folder.resolve("output").toFile());
    program.command().addAll(List.of(arguments));
    program.environment().put("BELFRY_ENDPOINT", endpoint);
    process = program.start();
  }

  private void awaitLine(String text) throws Exception {
    Programs.until(
        "the program prints " + text, () -> output().contains(text) || !process.isAlive());
    assertThat(output()).contains(text);
  }

  private String output() throws Exception {
    return Files.readString(folder.resolve("output"));
  }
}
