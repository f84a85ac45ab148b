package example.belfry.rig;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A real cluster for a test. Its nodes are numbered from 0. */
public final class Nodes implements AutoCloseable {
  public enum Key {
    WITH,
    WITHOUT
  }

  // The garbage collector closes a socket without a reference.
  private static final List<Socket> HOLDERS = new CopyOnWriteArrayList<>();

  private final Path folder;
  private final Key key;
  private final int size;
  private final List<String> addresses = new ArrayList<>();
  private final List<Process> processes = new ArrayList<>();
  private final Thread hook = new Thread(() -> processes.forEach(Process::destroyForcibly));

  /** Chooses the addresses, and starts no node yet. */
  public Nodes(Path folder, int size, Key key) throws Exception {
    this.folder = folder;
    this.size = size;
    this.key = key;
    for (int i = 0; i < 3 * size; i++) {
      addresses.add(reserveAddress());
    }
    StringBuilder config = new StringBuilder("[cluster]\nbootstrap = true\nmembers = [\n");
    for (int i = 0; i < size; i++) {
      config.append(
          "{ id = %d, api = \"%s\", peer = \"%s\" },\n"
              .formatted(i + 1, addresses.get(i), addresses.get(size + i)));
    }
    config.append("]\n");
    if (key == Key.WITH) {
      config.append("[security]\nkey_file = \"cluster.key\"\n");
      assertThat(Programs.run(command(List.of("key", "new", "cluster.key"))).code()).isZero();
    }
    write("cluster.toml", config.toString());
    Runtime.getRuntime().addShutdownHook(hook);
  }

  /** Starts the nodes, and waits for a leader. */
  public Nodes start() throws Exception {
    for (int i = 0; i < size; i++) {
      List<String> words =
          List.of(
              "node",
              "--config=cluster.toml",
              "--id=" + (i + 1),
              "--data=" + (i + 1),
              "--set=listen.web=",
              "--set=listen.api=" + addresses.get(i),
              "--set=listen.peer=" + addresses.get(size + i),
              "--set=listen.admin=" + addresses.get(2 * size + i));
      processes.add(
          command(words)
              .redirectErrorStream(true)
              .redirectOutput(folder.resolve((i + 1) + ".log").toFile())
              .start());
    }
    ask("schedule", "list");
    return this;
  }

  public List<String> endpoints() {
    return addresses.subList(0, size);
  }

  /** Returns the output of a command, once the cluster can carry it out. */
  public String ask(String... words) throws Exception {
    List<String> all = new ArrayList<>(List.of("--endpoint", String.join(",", endpoints())));
    if (key == Key.WITH) {
      all.addAll(List.of("--key-file", "cluster.key"));
    }
    all.addAll(List.of(words));
    AtomicReference<Programs.Ended> ended = new AtomicReference<>();
    Programs.until(
        "belfry " + String.join(" ", words) + " succeeds",
        () -> {
          ended.set(Programs.run(command(all)));
          assertThat(ended.get().code()).as(ended.get().errors()).isNotEqualTo(2);
          return ended.get().code() == 0;
        });
    return ended.get().output();
  }

  /** Returns a new token of an account that may do all that a service does. */
  public String token(String account) throws Exception {
    ask("account", "set", account, "--edit", "default", "--execute", "default");
    return ask("account", "token", account);
  }

  public int leader() throws Exception {
    AtomicInteger leader = new AtomicInteger();
    Programs.until(
        "a node knows the leader",
        () -> {
          Matcher id =
              Pattern.compile("\"leader_id\": ?([1-9])")
                  .matcher(ask("cluster", "status", "-o", "json"));
          leader.set(id.find() ? Integer.parseInt(id.group(1)) : 0);
          return leader.get() > 0;
        });
    return leader.get() - 1;
  }

  /** Sends a signal to a node, such as KILL or STOP. */
  public void signal(int node, String name) throws Exception {
    assertThat(
            Programs.run(
                    new ProcessBuilder(
                        "sh", "-c", "kill -" + name + " " + processes.get(node).pid()))
                .code())
        .isZero();
  }

  /** Replaces a file in the cluster's folder at one stroke. */
  public Path write(String name, String text) throws IOException {
    return Files.move(
        Files.writeString(folder.resolve(name + ".new"), text),
        folder.resolve(name),
        StandardCopyOption.ATOMIC_MOVE);
  }

  @Override
  public void close() {
    processes.forEach(process -> process.destroyForcibly().onExit().join());
    Runtime.getRuntime().removeShutdownHook(hook);
  }

  /** Reserves a port for a server until this process ends: see tests/harness/rust/port.rs. */
  public static String reserveAddress() throws IOException {
    Socket holder = new Socket();
    holder.setReuseAddress(true);
    holder.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
    if (System.getProperty("os.name").equals("Linux")) {
      HOLDERS.add(holder);
    } else {
      holder.close();
    }
    return "127.0.0.1:" + holder.getLocalPort();
  }

  private ProcessBuilder command(List<String> words) throws Exception {
    ProcessBuilder command = new ProcessBuilder(Programs.belfry()).directory(folder.toFile());
    command.command().addAll(words);
    return command;
  }
}
