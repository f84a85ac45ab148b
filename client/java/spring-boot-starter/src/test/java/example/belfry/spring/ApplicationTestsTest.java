package example.belfry.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import example.belfry.BelfryClient;
import example.belfry.testing.Trial;
import java.time.Clock;
import java.time.Instant;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.test.autoconfigure.jdbc.JdbcTest;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationContext;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.test.context.ContextConfiguration;

/** The tests that an application has. None of them has a cluster. */
class ApplicationTestsTest {
  @Nested
  @SpringBootTest(
      classes = {App.Small.class, Billing.class},
      properties = "spring.application.name=billing")
  class Whole {
    @Autowired ApplicationContext context;
    @Autowired Billing billing;

    @Test
    void nothingReachesACluster() {
      assertThat(context.getBean(BelfryExecutor.class).state()).isEqualTo(BelfryExecutor.State.OFF);
      assertThatThrownBy(() -> context.getBean(BelfryClient.class).forget("trial-4711"))
          .hasMessageContaining("@MockitoBean");
    }

    @Test
    void aMethodIsTriedForADay() {
      Instant day = Instant.parse("2027-03-01T02:00:00Z");
      Trial.of(BelfryRun.around(run -> billing.bill())).nominalTime(day).run();
      assertThat(billing.billed).isEqualTo(day);
    }

    @Test
    void onlyAQualifierInjectsTheClock() {
      assertThat(billing.anyClock).isNull();
    }
  }

  @Nested
  @JdbcTest
  @ContextConfiguration(classes = {Scheduling.class, Billing.class})
  class Slice {
    @Autowired Billing billing;

    @Test
    void aMethodIsCalledDirectly() {
      Instant before = Instant.now();
      billing.bill();
      assertThat(billing.billed).isBetween(before, Instant.now());
    }
  }

  @EnableScheduling
  static class Scheduling {}

  static class Billing {
    @Autowired
    @Qualifier("belfryClock")
    Clock clock;

    @Autowired(required = false)
    Clock anyClock;

    Instant billed;

    @Scheduled(cron = "0 0 2 * * *", scheduler = "belfry")
    void bill() {
      billed = clock.instant();
    }
  }
}
