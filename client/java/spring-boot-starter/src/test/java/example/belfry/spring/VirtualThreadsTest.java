package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.scheduling.annotation.Scheduled;

class VirtualThreadsTest {
  @Test
  void springsPropertyGivesARunAVirtualThread(@TempDir Path folder) throws IOException {
    App app = new App(App.Small.class, Jobs.class).with("spring.threads.virtual.enabled=true");
    try (var node = new Node(folder).start();
        var shop = app.on(node, "shop").start()) {
      Jobs jobs = shop.getBean(Jobs.class);
      Node.until("it has run", () -> jobs.thread != null);
      assertThat(jobs.thread.isVirtual()).isTrue();
      assertThat(jobs.thread.getName()).startsWith("belfry-run-");
    }
  }

  static class Jobs {
    volatile Thread thread;

    @Scheduled(cron = "* * * * * *", scheduler = "belfry")
    void note() {
      thread = Thread.currentThread();
    }
  }
}
