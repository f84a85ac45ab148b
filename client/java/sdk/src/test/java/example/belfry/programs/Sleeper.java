package example.belfry.programs;

import example.belfry.BelfryClient;
import example.belfry.BelfryService;
import example.belfry.ScheduleSpec;
import example.belfry.rig.Programs;
import java.security.Security;
import java.util.List;
import java.util.Set;

/** A service whose handler sleeps for some seconds. It prints the threads that outlive it. */
public final class Sleeper {
  private Sleeper() {}

  public static void main(String[] arguments) throws Exception {
    Programs.endWithParent();
    // The JVM's own default keeps an address for 30 seconds.
    Security.setProperty("networkaddress.cache.ttl", "0");
    Set<Thread> before = Thread.getAllStackTraces().keySet();
    ScheduleSpec spec =
        ScheduleSpec.byHand()
            .customize(s -> s.getPoliciesBuilder().getLeaseDurationBuilder().setSeconds(5));
    BelfryService service =
        BelfryService.builder("sleeper")
            .schedule(
                "sleep",
                spec,
                run -> {
                  System.out.println("began");
                  Thread.sleep(Long.parseLong(arguments[0]) * 1000);
                })
            .name("sleeper")
            .build();
    var _ = service.connected().thenRun(() -> System.out.println("connected"));
    service.run();
    try (BelfryClient client = BelfryClient.builder().build()) {
      client.forget("nothing");
    }
    System.out.println(
        "left at once: "
            + newThreads(before).stream()
                .filter(name -> !name.startsWith("globalEventExecutor"))
                .toList());
    // Netty has one thread for the whole JVM, which ends after an idle second.
    Programs.until("all threads have ended", () -> newThreads(before).isEmpty());
  }

  private static List<String> newThreads(Set<Thread> before) {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> !before.contains(thread))
        .map(Thread::getName)
        .toList();
  }
}
