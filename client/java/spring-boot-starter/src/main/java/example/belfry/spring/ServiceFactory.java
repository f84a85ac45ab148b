package example.belfry.spring;

import example.belfry.BelfryService;
import example.belfry.Handler;
import example.belfry.Target;
import example.belfry.internal.Libraries;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.core.task.TaskDecorator;
import org.springframework.core.task.support.CompositeTaskDecorator;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;

/** Builds the SDK's service from the methods, properties and beans of a started application. */
final class ServiceFactory implements Supplier<BelfryService> {
  /** The time that a method has to end after its interrupt, and the run to be reported. */
  private static final Duration REPORT_TIME = Duration.ofSeconds(5);

  private final ApplicationContext context;
  private final BelfryProperties properties;
  private final ScheduledMethods methods;
  private final List<BelfryCustomizer> customizers;
  private final List<Served> served = new ArrayList<>();
  private final List<LeftLock> locks = new ArrayList<>();

  private record Served(ScheduledMethod method, Handler handler) {}

  ServiceFactory(ApplicationContext context, BelfryProperties properties) {
    this.context = context;
    this.properties = properties;
    methods = context.getBean(ScheduledMethods.class);
    customizers = context.getBeanProvider(BelfryCustomizer.class).orderedStream().toList();
    SpringTasks spring = context.getBean(SpringTasks.class);
    List<SpringTasks.Task> tasks = spring.seal(methods.forBelfry());
    var decorator =
        new CompositeTaskDecorator(
            context.getBeanProvider(TaskDecorator.class).orderedStream().toList());
    for (ScheduledMethod method : methods.forBelfry()) {
      if (context.getBeanNamesForType(ScheduledAnnotationBeanPostProcessor.class).length == 0) {
        throw ScheduledMethod.refusal(
            method.method(),
            "scheduling is off. Add @EnableScheduling, or set belfry.enabled=false");
      }
      if (methods.owner().isEmpty()) {
        throw ScheduledMethod.refusal(
            method.method(),
            "the application has no name. Set spring.application.name, which becomes the owner of the schedules");
      }
      if (!method.timing().isOff() && tasks.stream().noneMatch(method::has)) {
        throw ScheduledMethod.refusal(
            method.method(),
            "Spring has not handed it over, and may run it in every replica. Let no SchedulingConfigurer of an auto-configuration set a scheduler after Belfry's, and let no BeanPostProcessor depend on its bean");
      }
      Optional<LeftLock> lock = leftLock(method);
      UnaryOperator<Handler> locked =
          lock.isPresent() ? lock.get()::around : UnaryOperator.identity();
      served.add(new Served(method, method.handler(spring, decorator, locked)));
      lock.ifPresent(locks::add);
    }
    for (SpringTasks.Task task : tasks) {
      if (served.stream().noneMatch(it -> it.method.has(task))) {
        throw ScheduledMethod.refusal(
            task.method.getMethod(),
            "its object has no bean definition. Make it a @Component or a @Bean");
      }
    }
    if (!served.isEmpty()) {
      new SchedulerHooks(context).warn(spring.local());
    }
  }

  /** True if the application has nothing to declare or serve. */
  boolean isIdle() {
    return served.isEmpty() && customizers.isEmpty() && properties.removed().isEmpty();
  }

  List<LeftLock> locks() {
    return Collections.unmodifiableList(locks);
  }

  @Override
  public BelfryService get() {
    BelfryService.Builder builder =
        methods.owner().isEmpty()
            ? BelfryService.builder()
            : BelfryService.builder(methods.owner());
    properties.connect(builder);
    if (StringUtils.hasText(properties.pool())) {
      builder.pool(properties.pool());
    }
    if (properties.slots() != null) {
      builder.slots(properties.slots());
    }
    Binder binder = Binder.get(context.getEnvironment());
    if (binder.bind("spring.threads.virtual.enabled", Boolean.class).orElse(false)) {
      builder.threadFactory(Thread.ofVirtual().name("belfry-run-", 0).factory());
    }
    builder.grace(
        grace(
            binder
                .bind("spring.lifecycle.timeout-per-shutdown-phase", Duration.class)
                .orElse(Duration.ofSeconds(30))));
    builder.removed(properties.removed().toArray(String[]::new));
    builder.middleware(BelfryRun::around).middleware(RefusedLocks::around);
    for (Served it : served) {
      String handler = it.method.handlerName();
      builder
          .handler(handler, it.handler)
          .schedule(it.method.name(), it.method.spec(), Target.of(handler));
    }
    customizers.forEach(it -> it.customize(builder));
    return builder.build();
  }

  private Optional<LeftLock> leftLock(ScheduledMethod method) {
    String shedLock = "net.javacrumbs.shedlock.spring.ExtendedLockConfigurationExtractor";
    if (!ClassUtils.isPresent(shedLock, getClass().getClassLoader())) {
      return Optional.empty();
    }
    try {
      return LeftLock.of(method, methods, context);
    } catch (LinkageError error) {
      // With the error as its cause, Spring Boot would print its own analysis in place of this.
      throw new IllegalStateException(
          Libraries.jarOf(shedLock) + " does not fit Belfry: use ShedLock 5.16 or newer. " + error);
    }
  }

  /** Spring closes the connection pool when the phase is over, so the grace period ends before. */
  private static Duration grace(Duration phase) {
    return Collections.max(List.of(phase.minus(REPORT_TIME), phase.dividedBy(2)));
  }
}
