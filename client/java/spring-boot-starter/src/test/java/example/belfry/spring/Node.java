package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import belfry.v1.GetRunRequest;
import belfry.v1.GetScheduleRequest;
import belfry.v1.ListRunsRequest;
import belfry.v1.Run;
import belfry.v1.RunServiceGrpc;
import belfry.v1.Schedule;
import belfry.v1.ScheduleServiceGrpc;
import example.belfry.BelfryClient;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import org.awaitility.Awaitility;

/** A real node on loopback, from the program that BELFRY_BINARY names. */
final class Node implements AutoCloseable {
  // The garbage collector closes a socket without a reference.
  private static final List<Socket> HOLDERS = new CopyOnWriteArrayList<>();

  final String endpoint = reserveAddress();
  final BelfryClient client =
      BelfryClient.builder().endpoints(endpoint).callTimeout(Duration.ofMinutes(1)).build();
  private final Path folder;
  private Process process;

  Node(Path folder) {
    this.folder = folder;
  }

  /** Reserves a port for a server until this process ends: see tests/harness/rust/port.rs. */
  static String reserveAddress() {
    try {
      Socket holder = new Socket();
      holder.setReuseAddress(true);
      holder.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
      if (System.getProperty("os.name").equals("Linux")) {
        HOLDERS.add(holder);
      } else {
        holder.close();
      }
      return "127.0.0.1:" + holder.getLocalPort();
    } catch (IOException failure) {
      throw new IllegalStateException(failure);
    }
  }

  static void until(String what, Callable<Boolean> condition) {
    Awaitility.await(what)
        .atMost(Duration.ofMinutes(1))
        .pollInterval(Duration.ofMillis(50))
        .until(condition);
  }

  Node start(String... settings) throws IOException {
    var command =
        command(
            "node",
            "--data=data",
            "--set=listen.web=",
            "--set=listen.api=" + endpoint,
            "--set=listen.peer=" + reserveAddress(),
            "--set=listen.admin=" + reserveAddress(),
            "--set=dispatch.roll_back_after=3s");
    for (String setting : settings) {
      command.command().add("--set=" + setting);
    }
    process = command.start();
    until("the node answers", () -> command("schedule", "list").start().waitFor() == 0);
    return this;
  }

  /** Runs the command line against this node. */
  void run(String... words) throws IOException, InterruptedException {
    assertThat(command(words).start().waitFor()).as(String.join(" ", words)).isZero();
  }

  Schedule schedule(String name) {
    return ScheduleServiceGrpc.newBlockingStub(client.channel())
        .getSchedule(GetScheduleRequest.newBuilder().setName(full(name)).build());
  }

  List<Run> runs(String name) {
    var request = ListRunsRequest.newBuilder().setParent(full(name)).setPageSize(1000).build();
    return RunServiceGrpc.newBlockingStub(client.channel()).listRuns(request).getRunsList();
  }

  long count(String name, Run.State state) {
    return runs(name).stream().filter(run -> run.getState() == state).count();
  }

  /** Triggers a schedule, and returns the ended run. */
  Run trigger(String name) {
    return ended(client.trigger(name));
  }

  Run ended(Run run) {
    var runs = RunServiceGrpc.newBlockingStub(client.channel());
    var request = GetRunRequest.newBuilder().setName(run.getName()).build();
    until(
        "the run ends",
        () -> !List.of(Run.State.DUE, Run.State.RUNNING).contains(runs.getRun(request).getState()));
    return runs.getRun(request);
  }

  @Override
  public void close() {
    client.close();
    if (process != null) {
      process.destroyForcibly().onExit().join();
    }
  }

  private ProcessBuilder command(String... words) {
    List<String> all = new ArrayList<>(List.of(words));
    all.add(
        0,
        Objects.requireNonNull(
            System.getenv("BELFRY_BINARY"), "set BELFRY_BINARY to the program belfry"));
    var command = new ProcessBuilder(all).directory(folder.toFile()).redirectErrorStream(true);
    command.environment().put("BELFRY_ENDPOINT", endpoint);
    if (folder.resolve("cluster.key").toFile().exists()) {
      command.environment().put("BELFRY_KEY_FILE", "cluster.key");
    }
    return command.redirectOutput(ProcessBuilder.Redirect.appendTo(folder.resolve("log").toFile()));
  }

  private static String full(String name) {
    return "namespaces/default/schedules/" + name;
  }
}
