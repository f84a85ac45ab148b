package released.level_9;

import example.belfry.spring.BelfryRun;
import example.belfry.spring.BelfrySchedule;
import java.time.Instant;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

@Component
class Billing {
  private final Witness invoices;

  Billing(Witness invoices) {
    this.invoices = invoices;
  }

  @Scheduled(cron = "${billing.cron}", zone = "Europe/Berlin", scheduler = "belfry")
  @BelfrySchedule(owesEach = true, retries = 3)
  @Transactional
  public void bill() {
    invoices.write(Instant.now(BelfryRun.clock()));
  }
}
