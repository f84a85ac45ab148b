package store;

import example.belfry.BelfryClient;
import example.belfry.Run;
import example.belfry.ScheduleSpec;
import example.belfry.Target;
import example.belfry.spring.BelfryCustomizer;
import example.belfry.spring.BelfryRun;
import example.belfry.spring.BelfrySchedule;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.time.Instant;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** The service of tests/long/deploys/roles.py. Each role is a profile. */
@SpringBootApplication
@EnableScheduling
public class Application {
  private static final String EACH_SECOND = "* * * * * *";

  public static void main(String[] arguments) {
    SpringApplication.run(Application.class, arguments);
  }

  /** On a busy machine, the first call of a JVM can take more than the default ten seconds. */
  @Bean
  BelfryClient patientClient() {
    return BelfryClient.builder().callTimeout(Duration.ofMinutes(2)).build();
  }

  @Bean
  BelfryCustomizer mails() {
    return belfry -> belfry.handler("send-mail", Application::witness);
  }

  @Bean
  @Profile("web")
  ApplicationRunner planMails(BelfryClient client, @Value("${service}") String service) {
    Target mail = Target.of("send-mail");
    return arguments -> {
      client.ensure(service + "-digest", ScheduleSpec.cron(EACH_SECOND).owesEach(), mail);
      client.remind(service + "-renewal", Instant.now().plus(Duration.ofDays(1)), mail);
      client.remind(service + "-welcome", Instant.now(), mail);
    };
  }

  @Component
  @Profile({"worker", "off"})
  static class Payments {
    @Scheduled(cron = "${store.cron}", scheduler = "belfry")
    @BelfrySchedule(name = "pay", owesEach = true)
    void pay() throws IOException {
      witness(BelfryRun.current().orElseThrow());
    }
  }

  @Component
  @Profile("timer")
  static class OldPayments {
    @Scheduled(cron = EACH_SECOND)
    void pay() throws IOException {
      witness("default/pay", Instant.now());
    }
  }

  private static void witness(Run run) throws IOException {
    witness(run.namespace() + "/" + run.schedule(), run.nominalTime());
  }

  private static void witness(String schedule, Instant time) throws IOException {
    String line = schedule + " " + time.getEpochSecond() + " " + ProcessHandle.current().pid();
    Files.writeString(Path.of("witness"), line + "\n", StandardOpenOption.APPEND);
  }
}
