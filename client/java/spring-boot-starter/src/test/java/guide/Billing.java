package guide;

import example.belfry.spring.BelfryRun;
import example.belfry.spring.BelfrySchedule;
import java.time.Instant;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/** The first example of docs/spring.md. */
@Component
public class Billing {
  /** The store of the service. */
  public interface Invoices {
    void write(Instant time);
  }

  private final Invoices invoices;

  Billing(Invoices invoices) {
    this.invoices = invoices;
  }

  @Scheduled(cron = "${billing.cron}", zone = "Europe/Berlin", scheduler = "belfry")
  @BelfrySchedule(owesEach = true, retries = 3)
  @Transactional
  public void bill() {
    invoices.write(Instant.now(BelfryRun.clock()));
  }
}
