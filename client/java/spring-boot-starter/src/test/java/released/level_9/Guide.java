package released.level_9;

import example.belfry.BelfryService;
import example.belfry.ScheduleSpec;
import example.belfry.spring.BelfryCustomizer;
import example.belfry.spring.BelfryRun;
import example.belfry.testing.Trial;
import java.time.Instant;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.context.annotation.Bean;
import org.springframework.stereotype.Component;

/** The snippets of the released guide. */
@Component
public class Guide {
  public static final Map<String, String> SEEN = new ConcurrentHashMap<>();
  private final Billing billing;

  Guide(Billing billing) {
    this.billing = billing;
  }

  public void tryBilling() {
    Instant day = Instant.parse("2027-03-01T02:00:00Z");
    Trial.of(BelfryRun.around(run -> billing.bill())).nominalTime(day).run();
  }

  @Bean
  BelfryCustomizer reminders() {
    return belfry -> belfry.handler("end-trial", run -> SEEN.put("reminder", run.schedule()));
  }

  public static BelfryService withoutSpring(String endpoint) {
    ScheduleSpec monthly = ScheduleSpec.cron("0 0 2 1 * *").owesEach().retries(3);
    return BelfryService.builder("billing")
        .endpoints(endpoint)
        .schedule("pay", monthly, run -> pay(run.nominalTime(), run.periodKey()))
        .build();
  }

  private static void pay(Instant month, String key) {
    SEEN.put("payment", month + " " + key);
  }
}
