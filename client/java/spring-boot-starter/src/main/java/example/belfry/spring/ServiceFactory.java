package example.belfry.spring;

import example.belfry.BelfryService;
import example.belfry.Handler;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.core.task.TaskDecorator;
import org.springframework.core.task.VirtualThreadTaskExecutor;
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
    List<SpringTasks.Task> tasks = context.getBean(SpringTasks.class).seal();
    var decorator =
        new CompositeTaskDecorator(
            context.getBeanProvider(TaskDecorator.class).orderedStream().toList());
    boolean hasShedLock =
        ClassUtils.isPresent(
            "net.javacrumbs.shedlock.spring.ExtendedLockConfigurationExtractor",
            getClass().getClassLoader());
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
      Handler handler = method.handler(tasks, decorator);
      Optional<LeftLock> lock =
          hasShedLock ? LeftLock.of(method, methods, context) : Optional.empty();
      served.add(new Served(method, lock.isPresent() ? lock.get().around(handler) : handler));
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
      new SchedulerHooks(context).warn(context.getBean(SpringTasks.class).local());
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
    if (binder.bind("spring.threads.virtual.enabled", Boolean.class).orElse(false)
        && Runtime.version().feature() >= 21) {
      builder.threadFactory(new VirtualThreadTaskExecutor("belfry-run-").getVirtualThreadFactory());
    }
    builder.grace(
        grace(
            binder
                .bind("spring.lifecycle.timeout-per-shutdown-phase", Duration.class)
                .orElse(Duration.ofSeconds(30))));
    builder.removed(properties.removed().toArray(String[]::new));
    builder.middleware(BelfryRun::around).middleware(RefusedLocks::around);
    served.forEach(it -> builder.schedule(it.method.name(), it.method.spec(), it.handler));
    customizers.forEach(it -> it.customize(builder));
    return builder.build();
  }

  /** Spring closes the connection pool when the phase is over, so the grace period ends before. */
  private static Duration grace(Duration phase) {
    return Collections.max(List.of(phase.minus(REPORT_TIME), phase.dividedBy(2)));
  }
}
