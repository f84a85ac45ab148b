package example.belfry.spring;

import java.lang.reflect.Field;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Delayed;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.context.EmbeddedValueResolverAware;
import org.springframework.scheduling.SchedulingAwareRunnable;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.Trigger;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.scheduling.support.ScheduledMethodRunnable;
import org.springframework.scheduling.support.SimpleTriggerContext;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringValueResolver;

/**
 * Collects the tasks that Spring makes for {@code scheduler = "belfry"}, and passes all others on.
 *
 * <p>A run calls Spring's own task, which keeps proxies, observations and Actuator's outcomes.
 *
 * <p>There is no scheduler bean. Such a bean would switch off Spring Boot's own scheduler, and
 * Spring would ignore it once a {@link SchedulingConfigurer} sets a scheduler. This configurer is
 * registered after those of the application, so it stands in front of whatever they have chosen.
 */
final class SpringTasks implements SchedulingConfigurer, EmbeddedValueResolverAware {
  private final List<Task> tasks = new CopyOnWriteArrayList<>();
  private StringValueResolver placeholders = text -> text;
  private volatile boolean isSealed;
  private volatile TaskScheduler local;

  @Override
  public void setEmbeddedValueResolver(StringValueResolver resolver) {
    placeholders = resolver;
  }

  @Override
  public void configureTasks(ScheduledTaskRegistrar registrar) {
    local = registrar.getScheduler();
    registrar.setTaskScheduler(new Router());
  }

  /** Returns the scheduler that the application has chosen. */
  TaskScheduler local() {
    return local;
  }

  static Object withoutProxies(Object bean) {
    Object target = AopProxyUtils.getSingletonTarget(bean);
    return target == null ? bean : withoutProxies(target);
  }

  /** Returns all tasks, and refuses further ones. The declared set would lack them. */
  List<Task> seal() {
    isSealed = true;
    return List.copyOf(tasks);
  }

  private Optional<ScheduledFuture<?>> take(Runnable runnable, Trigger trigger) {
    if (!(runnable instanceof SchedulingAwareRunnable aware)
        || aware.getQualifier() == null
        || !ScheduledMethods.SCHEDULER.equals(
            placeholders.resolveStringValue(aware.getQualifier()))) {
      return Optional.empty();
    }
    if (isSealed) {
      throw new IllegalStateException(
          runnable
              + " appears after Belfry's schedules were declared: make its bean a singleton that is not lazy");
    }
    var task = new Task(runnable, methodOf(runnable), trigger);
    tasks.add(task);
    return Optional.of(task);
  }

  /** Spring and tracing agents wrap the method in runnables that have no accessor for it. */
  private static ScheduledMethodRunnable methodOf(Runnable outermost) {
    Object runnable = outermost;
    while (!(runnable instanceof ScheduledMethodRunnable)) {
      Field inner =
          runnable == null
              ? null
              : ReflectionUtils.findField(runnable.getClass(), null, Runnable.class);
      if (inner == null) {
        throw new IllegalStateException(
            "Belfry cannot run the task "
                + outermost
                + ", which is no @Scheduled method: annotate a method, or declare the schedule in a BelfryCustomizer");
      }
      ReflectionUtils.makeAccessible(inner);
      runnable = ReflectionUtils.getField(inner, runnable);
    }
    return (ScheduledMethodRunnable) runnable;
  }

  /** One annotation of a method. Spring cancels it when the bean is destroyed. */
  static final class Task extends CompletableFuture<Object> implements ScheduledFuture<Object> {
    final Runnable runnable;
    final ScheduledMethodRunnable method;
    private final Trigger trigger;

    private Task(Runnable runnable, ScheduledMethodRunnable method, Trigger trigger) {
      this.runnable = runnable;
      this.method = method;
      this.trigger = trigger;
    }

    /** Gives Actuator the next execution. Zero means that only the cluster knows it. */
    @Override
    public long getDelay(TimeUnit unit) {
      Instant next = trigger.nextExecution(new SimpleTriggerContext());
      return next == null ? 0 : unit.convert(Duration.between(Instant.now(), next));
    }

    @Override
    public int compareTo(Delayed other) {
      return Long.compare(getDelay(TimeUnit.MILLISECONDS), other.getDelay(TimeUnit.MILLISECONDS));
    }
  }

  private final class Router implements TaskScheduler {
    private static final Trigger NO_TRIGGER = context -> null;

    @Override
    public Clock getClock() {
      return local.getClock();
    }

    @Override
    public ScheduledFuture<?> schedule(Runnable task, Trigger trigger) {
      return take(task, trigger).orElseGet(() -> local.schedule(task, trigger));
    }

    @Override
    public ScheduledFuture<?> schedule(Runnable task, Instant start) {
      return take(task, NO_TRIGGER).orElseGet(() -> local.schedule(task, start));
    }

    @Override
    public ScheduledFuture<?> scheduleAtFixedRate(Runnable task, Instant start, Duration period) {
      return take(task, NO_TRIGGER).orElseGet(() -> local.scheduleAtFixedRate(task, start, period));
    }

    @Override
    public ScheduledFuture<?> scheduleAtFixedRate(Runnable task, Duration period) {
      return take(task, NO_TRIGGER).orElseGet(() -> local.scheduleAtFixedRate(task, period));
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(Runnable task, Instant start, Duration delay) {
      return take(task, NO_TRIGGER)
          .orElseGet(() -> local.scheduleWithFixedDelay(task, start, delay));
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(Runnable task, Duration delay) {
      return take(task, NO_TRIGGER).orElseGet(() -> local.scheduleWithFixedDelay(task, delay));
    }
  }
}
