package example.belfry.spring;

import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.Banner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskSchedulingAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Starts an application from a few classes, as its main method would. */
final class App {
  /** Only scheduling and Belfry, which start fast. */
  @EnableScheduling
  @ImportAutoConfiguration({TaskSchedulingAutoConfiguration.class, BelfryAutoConfiguration.class})
  static class Small {}

  /** All that the class path has, with a database and Actuator. */
  @EnableScheduling
  @EnableAutoConfiguration
  static class Full {}

  private final SpringApplication application;
  private final List<String> arguments = new ArrayList<>();

  App(Class<?>... sources) {
    application = new SpringApplication(sources);
    application.setWebApplicationType(WebApplicationType.NONE);
    application.setBannerMode(Banner.Mode.OFF);
    application.setRegisterShutdownHook(false);
  }

  App on(Node node, String name) {
    return with(
        "belfry.enabled-in-tests=true",
        "belfry.endpoint=" + node.endpoint,
        "spring.application.name=" + name);
  }

  App with(String... properties) {
    for (String property : properties) {
      arguments.add("--" + property);
    }
    return this;
  }

  <T> App bean(String name, Class<T> type, T bean) {
    application.addInitializers(
        (GenericApplicationContext context) -> context.registerBean(name, type, () -> bean));
    return this;
  }

  ConfigurableApplicationContext start() {
    return application.run(arguments.toArray(String[]::new));
  }
}
