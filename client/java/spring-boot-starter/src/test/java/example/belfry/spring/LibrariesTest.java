package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import example.belfry.internal.Release;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/**
 * Applications with old libraries, each in a JVM of its own. It runs in the module of the shaded
 * jar.
 */
class LibrariesTest {
  private static final String SHADED =
      "target/belfry-spring-boot-starter-shaded-" + Release.VERSION + ".jar";
  @TempDir Path folder;

  @Test
  void theShadedJarHasNoClassOrProviderOfAnotherLibrary() throws IOException {
    try (var jar = new JarFile(SHADED)) {
      assertThat(
              jar.stream()
                  .filter(it -> !it.isDirectory())
                  .map(JarEntry::getName)
                  .filter(it ->
                      !it.matches(
                          "(example/belfry|belfry/v1)/.*|META-INF/(services/example.belfry|spring|maven/|MANIFEST|NOTICE|LICENSE|license/).*")))
          .isEmpty();
    }
  }

  @Test
  void theShadedJarWorksBesideAnOldGrpcAndProtobuf() throws Exception {
    List<String> jars = old("{grpc,protobuf}");
    jars.add(SHADED);
    // The JVM prints these words if a library uses sun.misc.Unsafe or loads native code.
    assertThat(run(jars, 0)).contains("billed").doesNotContain("Unsafe", "restricted method");
  }

  @ParameterizedTest
  @CsvSource({
    "grpc, 'does not fit.*grpc-core-1.68.1.jar.*starter-shaded'",
    "protobuf, 'does not fit.*protobuf-java-3.19.4.jar.*starter-shaded'",
    "shedlock, 'shedlock-spring-4.48.0.jar does not fit'"
  })
  void aLibraryThatDoesNotFitFailsTheStart(String library, String message) throws Exception {
    assertThat(run(old(library), 1)).containsPattern(message);
  }

  private static List<String> old(String library) throws IOException {
    List<String> jars = new ArrayList<>();
    try (var files = Files.newDirectoryStream(Path.of("target/old-libraries"), library + "-*")) {
      files.forEach(file -> jars.add(file.toString()));
    }
    return jars;
  }

  /** Runs the shop with these jars at the front of its class path, and returns its log. */
  private String run(List<String> jars, int exitCode) throws Exception {
    String classPath =
        String.join(File.pathSeparator, jars)
            + File.pathSeparator
            + System.getProperty("java.class.path");
    Path log = folder.resolve("shop.log");
    try (var node = new Node(folder).start()) {
      Process shop =
          new ProcessBuilder(
                  Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                  "-XX:TieredStopAtLevel=1",
                  "-cp",
                  classPath,
                  Shop.class.getName(),
                  "--spring.application.name=shop",
                  "--belfry.endpoint=" + node.endpoint)
              .redirectErrorStream(true)
              .redirectOutput(log.toFile())
              .start();
      try {
        Node.until("the shop ends", () -> !shop.isAlive());
      } finally {
        shop.destroyForcibly();
      }
      assertThat(shop.exitValue()).as(Files.readString(log)).isEqualTo(exitCode);
      return Files.readString(log);
    }
  }

  /** Ends after its first run. */
  @EnableScheduling
  @EnableAutoConfiguration
  @Configuration(proxyBeanMethods = false)
  public static class Shop {
    private final CountDownLatch billed = new CountDownLatch(1);

    public static void main(String[] arguments) throws InterruptedException {
      try (var app = SpringApplication.run(Shop.class, arguments)) {
        if (app.getBean(Shop.class).billed.await(1, TimeUnit.MINUTES)) {
          System.out.println("billed");
        }
      }
    }

    @Scheduled(cron = "* * * * * *", scheduler = "belfry")
    void bill() {
      billed.countDown();
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "net.javacrumbs.shedlock.core.LockProvider")
    @EnableSchedulerLock(defaultLockAtMostFor = "10m")
    static class Locks {
      @Bean
      LockProvider locks() {
        return any -> Optional.empty();
      }
    }
  }
}
