package example.belfry.spring;

import example.belfry.BelfryClient;
import example.belfry.internal.Owners;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.time.Clock;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigureOrder;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;

/**
 * The beans of the starter. It comes last, so that it sees the scheduler that others have chosen.
 */
@AutoConfiguration
@AutoConfigureOrder(Ordered.LOWEST_PRECEDENCE)
@EnableConfigurationProperties(BelfryProperties.class)
public final class BelfryAutoConfiguration {
  BelfryAutoConfiguration() {}

  /** Names the owner before any bean can set a reminder, also in a role that builds no service. */
  @Bean
  static BeanFactoryPostProcessor belfryOwner(Environment environment) {
    return beans -> {
      // The property also stands for BELFRY_NAMESPACE.
      String namespace = Binder.get(environment).bind("belfry.namespace", String.class).orElse("");
      Owners.add(
          StringUtils.hasText(namespace) ? namespace : "default",
          ScheduledMethods.plain(environment.getProperty("spring.application.name", "")));
    };
  }

  @Bean
  SpringTasks belfryTasks() {
    return new SpringTasks();
  }

  @Bean
  ScheduledMethods belfryMethods(ConfigurableListableBeanFactory beans, Environment environment) {
    return new ScheduledMethods(beans, environment.getProperty("spring.application.name", ""));
  }

  @Bean
  @Lazy(false)
  BelfryExecutor belfryExecutor(ApplicationContext context, BelfryProperties properties) {
    return new BelfryExecutor(context, properties);
  }

  @Bean
  BelfryExecutor.Readiness belfryReadiness(BelfryExecutor executor) {
    return executor.new Readiness();
  }

  @Bean
  @Lazy(false)
  @ConditionalOnMissingBean
  BelfryClient belfryClient(BelfryProperties properties) {
    if (TestRuns.isTest() && !properties.enabledInTests()) {
      return TestRuns.refusingClient();
    }
    var builder = BelfryClient.builder();
    properties.connect(builder);
    return builder.build();
  }

  /**
   * Only a qualifier injects it. A library that checks a token must not get a clock that stands
   * still.
   */
  @Bean(defaultCandidate = false)
  @ConditionalOnMissingBean(name = "belfryClock")
  Clock belfryClock() {
    return BelfryRun.clock();
  }

  /**
   * A cluster that is down is UNKNOWN, which leaves the application's health UP. A restart would
   * not help.
   */
  private static String status(BelfryExecutor executor) {
    return switch (executor.state()) {
      case CONNECTED -> "UP";
      case OFF, DISCONNECTED -> "UNKNOWN";
      case REFUSED -> "DOWN";
    };
  }

  private static Map<String, Object> details(BelfryExecutor executor) {
    Map<String, Object> details = new LinkedHashMap<>();
    details.put("state", executor.state());
    executor.refusal().ifPresent(reason -> details.put("refusal", reason));
    return details;
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
  @ConditionalOnBooleanProperty(name = "management.health.belfry.enabled", matchIfMissing = true)
  static class HealthOfBoot3 {
    @Bean
    @ConditionalOnMissingBean(name = "belfryHealthIndicator")
    org.springframework.boot.actuate.health.HealthIndicator belfryHealthIndicator(
        BelfryExecutor executor) {
      return () ->
          org.springframework.boot.actuate.health.Health.status(status(executor))
              .withDetails(details(executor))
              .build();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
  @ConditionalOnBooleanProperty(name = "management.health.belfry.enabled", matchIfMissing = true)
  static class HealthOfBoot4 {
    @Bean
    @ConditionalOnMissingBean(name = "belfryHealthIndicator")
    org.springframework.boot.health.contributor.HealthIndicator belfryHealthIndicator(
        BelfryExecutor executor) {
      return () ->
          org.springframework.boot.health.contributor.Health.status(status(executor))
              .withDetails(details(executor))
              .build();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "net.javacrumbs.shedlock.core.LockProvider")
  static final class Locks {
    private Locks() {}

    /** A test without a cluster keeps its providers as they are, because they may be mocks. */
    @Bean
    static RefusedLocks belfryRefusedLocks(Environment environment) {
      return new RefusedLocks(
          !TestRuns.isTest()
              || environment.getProperty("belfry.enabled-in-tests", Boolean.class, false));
    }
  }

  /** Spring's own observation counts and times the runs. */
  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(MeterBinder.class)
  static class Metrics {
    @Bean
    @ConditionalOnMissingBean(name = "belfryMetrics")
    MeterBinder belfryMetrics(BelfryExecutor executor) {
      return registry ->
          Gauge.builder(
                  "belfry.connected",
                  executor,
                  it -> it.state() == BelfryExecutor.State.CONNECTED ? 1 : 0)
              .description("1 while the cluster can offer runs to this process")
              .register(registry);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "ch.qos.logback.classic.Logger")
  @ConditionalOnBooleanProperty(name = "belfry.log-as-output", matchIfMissing = true)
  static class Output {
    @Bean
    RunLog belfryRunLog(Environment environment) {
      return new RunLog(environment.containsProperty("belfry.log-as-output"));
    }
  }
}
