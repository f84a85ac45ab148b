package example.belfry.spring;

import example.belfry.NotStartedException;
import java.lang.reflect.Field;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Delayed;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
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
  private static final Logger LOG = LoggerFactory.getLogger(SpringTasks.class);

  private final List<Task> tasks = new CopyOnWriteArrayList<>();
  private StringValueResolver placeholders = text -> text;

  /** The methods whose schedules are declared. It is null until then. */
  private volatile List<ScheduledMethod> declared;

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

  /** Returns all tasks, and refuses those of further methods. The declared set would lack them. */
  List<Task> seal(List<ScheduledMethod> methods) {
    declared = methods;
    return List.copyOf(tasks);
  }

  /** Returns the task that a run calls, or hands the run back. */
  Runnable callable(ScheduledMethod method) {
    Task task =
        tasks.stream()
            .filter(it -> !it.isCancelled() && method.has(it))
            .min(Comparator.comparing(it -> it.startsAt))
            .orElseThrow(() ->
                new NotStartedException(
                    "the application has cancelled the task of "
                        + ScheduledMethod.label(method.method())));
    if (local.getClock().instant().isBefore(task.startsAt)) {
      throw new NotStartedException(
          "the initialDelay of this process lasts until " + task.startsAt);
    }
    return task.runnable;
  }

  private Optional<ScheduledFuture<?>> take(Runnable runnable, Trigger trigger, Instant startsAt) {
    if (!(runnable instanceof SchedulingAwareRunnable aware)
        || aware.getQualifier() == null
        || !ScheduledMethods.SCHEDULER.equals(
            placeholders.resolveStringValue(aware.getQualifier()))) {
      return Optional.empty();
    }
    var task = new Task(runnable, methodOf(runnable), trigger, startsAt);
    if (declared != null) {
      if (declared.stream().noneMatch(it -> it.has(task))) {
        throw new IllegalStateException(
            runnable
                + " appears after Belfry's schedules were declared: make its bean a singleton that is not lazy");
      }
      // A refresh of Spring Cloud destroys a bean with properties, and initialises it again.
      LOG.info("{} is refreshed. Its schedule changes only with a restart", runnable);
      tasks.removeIf(Task::isCancelled);
    }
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
    private final Instant startsAt;

    private Task(
        Runnable runnable, ScheduledMethodRunnable method, Trigger trigger, Instant startsAt) {
      this.runnable = runnable;
      this.method = method;
      this.trigger = trigger;
      this.startsAt = startsAt;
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
      return take(task, trigger, Instant.MIN).orElseGet(() -> local.schedule(task, trigger));
    }

    @Override
    public ScheduledFuture<?> schedule(Runnable task, Instant start) {
      return take(task, NO_TRIGGER, start).orElseGet(() -> local.schedule(task, start));
    }

    @Override
    public ScheduledFuture<?> scheduleAtFixedRate(Runnable task, Instant start, Duration period) {
      return take(task, NO_TRIGGER, start)
          .orElseGet(() -> local.scheduleAtFixedRate(task, start, period));
    }

    @Override
    public ScheduledFuture<?> scheduleAtFixedRate(Runnable task, Duration period) {
      return take(task, NO_TRIGGER, Instant.MIN)
          .orElseGet(() -> local.scheduleAtFixedRate(task, period));
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(Runnable task, Instant start, Duration delay) {
      return take(task, NO_TRIGGER, start)
          .orElseGet(() -> local.scheduleWithFixedDelay(task, start, delay));
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(Runnable task, Duration delay) {
      return take(task, NO_TRIGGER, Instant.MIN)
          .orElseGet(() -> local.scheduleWithFixedDelay(task, delay));
    }
  }
}
