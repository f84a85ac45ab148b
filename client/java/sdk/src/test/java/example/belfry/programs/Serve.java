package example.belfry.programs;

import belfry.v1.Retry;
import belfry.v1.Schedule;
import example.belfry.BelfryClient;
import example.belfry.BelfryService;
import example.belfry.Run;
import example.belfry.ScheduleSpec;
import example.belfry.Target;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;

/** The service that tests/sdks/clients/test_services.py describes. */
public final class Serve {
  private static final Target MAIL = Target.of("mail");

  private Serve() {}

  public static void main(String[] arguments) throws InterruptedException {
    String owner = System.getenv("OWNER");
    BelfryService.Builder service =
        BelfryService.builder(owner)
            .grace(Duration.ofSeconds(1))
            .handler("mail", Serve::mail)
            .handler("order", run -> order())
            .handler("endless", run -> endless())
            .schedule(owner + "-order", ScheduleSpec.byHand(), Target.of("order"));
    if (System.getenv("ROLE").equals("worker")) {
      ScheduleSpec eachSecond = ScheduleSpec.every(Duration.ofSeconds(1));
      service.schedule(owner + "-mail", eachSecond.customize(Serve::retried), MAIL);
    }
    service.build().run();
  }

  private static void retried(Schedule.Builder schedule) {
    Retry.Builder retry = schedule.getPoliciesBuilder().getRetryBuilder().setMaxAttempts(51);
    retry.getInitialBackoffBuilder().setNanos(200_000_000);
    retry.getMaxBackoffBuilder().setSeconds(1);
  }

  private static void mail(Run run) throws IOException {
    System.out.println(run.name() + " " + run.attempt());
    if (Files.exists(Path.of("broken"))) {
      throw new IOException("the mail server is down");
    }
  }

  private static void order() {
    try (BelfryClient client = BelfryClient.builder().build()) {
      ScheduleSpec settings = ScheduleSpec.defaults().customize(Serve::retried);
      client.remind("reminder", Instant.now(), MAIL, settings);
    }
  }

  private static void endless() throws InterruptedException {
    System.out.println("began");
    Thread.sleep(Long.MAX_VALUE);
  }
}
