package example.belfry.spring;

import example.belfry.BelfryClient;
import java.time.Clock;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * Keeps the tests of an application away from every cluster.
 *
 * <p>A test that declared its schedules would replace those of the real service. The stack shows a
 * test, so this also covers one that calls the application's main method.
 */
final class TestRuns implements ApplicationContextInitializer<ConfigurableApplicationContext> {
  private static final String[] FRAMEWORKS = {
    "org.junit.",
    "org.testng.",
    "io.cucumber.",
    "org.spockframework.",
    "io.kotest.",
    "org.springframework.test.",
    "org.springframework.boot.test."
  };

  @Override
  public void initialize(ConfigurableApplicationContext context) {
    if (isTest()) {
      context.addBeanFactoryPostProcessor(TestRuns::completeSlice);
    }
  }

  static boolean isTest() {
    return StackWalker.getInstance()
        .walk(frames ->
            frames.anyMatch(
                frame -> Stream.of(FRAMEWORKS).anyMatch(frame.getClassName()::startsWith)));
  }

  /** Returns a client that refuses each call. */
  static BelfryClient refusingClient() {
    MethodInterceptor refuse =
        call ->
            switch (call.getMethod().getName()) {
              case "close" -> null;
              case "toString" -> "a BelfryClient without a cluster";
              default ->
                  throw new IllegalStateException(
                      "Tests reach no Belfry cluster: replace the BelfryClient with @MockitoBean, or set belfry.enabled-in-tests=true");
            };
    return (BelfryClient) new ProxyFactory(BelfryClient.class, refuse).getProxy();
  }

  /** A slice has no auto-configuration of Belfry, so Spring would look for a bean "belfry". */
  private static void completeSlice(ConfigurableListableBeanFactory beans) {
    if (beans instanceof BeanDefinitionRegistry registry && !beans.containsBean("belfryTasks")) {
      registry.registerBeanDefinition("belfryTasks", new RootBeanDefinition(SpringTasks.class));
      if (!beans.containsBean("belfryClock")) {
        var clock = new RootBeanDefinition(Clock.class, BelfryRun::clock);
        clock.setDefaultCandidate(false);
        registry.registerBeanDefinition("belfryClock", clock);
      }
    }
  }
}
