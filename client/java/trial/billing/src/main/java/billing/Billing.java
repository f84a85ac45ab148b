package billing;

import java.time.Instant;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

@Component
class Billing {
  private final Witness invoices;

  Billing(Witness invoices) {
    this.invoices = invoices;
  }

  @Scheduled(cron = "${billing.cron}", zone = "Europe/Berlin")
  @SchedulerLock(name = "bill", lockAtLeastFor = "2s")
  @Transactional
  public void bill() {
    invoices.write(Instant.now());
  }
}
