package released.level_9;

import example.belfry.spring.BelfrySchedule;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

@Component
class Outbox {
  private final Witness mails;

  Outbox(Witness mails) {
    this.mails = mails;
  }

  @Scheduled(fixedDelay = 2000, scheduler = "belfry")
  @BelfrySchedule(safeToRepeat = true)
  public void send() {
    mails.poll();
  }
}
