package example.belfry;

import static org.assertj.core.api.Assertions.assertThat;

import example.belfry.programs.ConformanceExecutor;
import example.belfry.rig.FatJar;
import example.belfry.rig.Programs;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class ConformanceTest {
  private static String sharedClasses;

  /** Stores the classes that one scenario loads. That halves the start of the JVM in all others. */
  @BeforeAll
  static void shareClasses(@TempDir Path folder) throws Exception {
    Path list = folder.resolve("classes.txt");
    sharedClasses = "-XX:SharedArchiveFile=" + folder.resolve("classes.jsa");
    play("tls_and_token", "-XX:DumpLoadedClassList=" + list);
    List<String> dump =
        Programs.java(
            FatJar.path(),
            ConformanceExecutor.class,
            "-Xshare:dump",
            "-XX:SharedClassListFile=" + list,
            sharedClasses);
    Programs.Ended ended = Programs.run(new ProcessBuilder(dump));
    assertThat(ended.code()).as(ended.output()).isZero();
  }

  static List<String> scenarios() throws Exception {
    String list =
        Programs.run(new ProcessBuilder(Programs.belfry() + "-conformance", "--list")).output();
    List<String> names = list.lines().map(line -> line.replaceFirst(" .*", "")).toList();
    return names.stream()
        // --only plays each scenario whose name contains the text.
        .filter(
            name -> names.stream().noneMatch(other -> !other.equals(name) && name.contains(other)))
        // A handler returns nothing, so no value can hold code that has not run.
        .filter(name -> !name.equals("lazy_results"))
        .toList();
  }

  @ParameterizedTest(name = "{0}")
  @MethodSource("scenarios")
  void theExecutorKeepsAllRules(String scenario) throws Exception {
    Programs.Ended ended = play(scenario, sharedClasses);
    assertThat(ended.output())
        .as(ended.errors())
        .containsPattern("rules broken in 0 of [1-9][0-9]* scenarios, 0 skipped$");
    assertThat(ended.code()).isZero();
  }

  private static Programs.Ended play(String scenario, String option) throws Exception {
    ProcessBuilder suite =
        new ProcessBuilder(Programs.belfry() + "-conformance", "--only", scenario, "--");
    suite.command().addAll(Programs.java(FatJar.path(), ConformanceExecutor.class, option));
    return Programs.run(suite);
  }
}
