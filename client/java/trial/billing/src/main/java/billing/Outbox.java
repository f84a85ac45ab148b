package billing;

import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

@Component
class Outbox {
  private final Witness mails;

  Outbox(Witness mails) {
    this.mails = mails;
  }

  @Scheduled(fixedDelay = 2000)
  @SchedulerLock(name = "send")
  public void send() {
    mails.poll();
  }
}
