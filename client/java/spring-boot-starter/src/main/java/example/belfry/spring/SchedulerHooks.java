package example.belfry.spring;

import java.lang.reflect.Field;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ScheduledExecutorService;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.task.TaskDecorator;
import org.springframework.core.task.support.CompositeTaskDecorator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.config.TaskSchedulerRouter;
import org.springframework.util.ReflectionUtils;

/**
 * Warns of code that the application's scheduler puts around its tasks, and that runs do not pass.
 */
final class SchedulerHooks {
  private static final Logger LOG = LoggerFactory.getLogger(SchedulerHooks.class);

  private final ListableBeanFactory beans;
  private final Set<String> hooks = new TreeSet<>();

  SchedulerHooks(ListableBeanFactory beans) {
    this.beans = beans;
  }

  void warn(TaskScheduler local) {
    if (local instanceof TaskSchedulerRouter) {
      // Spring's router chooses among these beans.
      var schedulers = beans.getBeansOfType(TaskScheduler.class);
      schedulers.values().forEach(this::search);
      if (schedulers.isEmpty()) {
        beans.getBeansOfType(ScheduledExecutorService.class).values().forEach(this::search);
      }
    } else {
      search(local);
    }
    if (!hooks.isEmpty()) {
      LOG.warn(
          "Belfry calls its methods outside the application's scheduler, and so without {}. Set a context in a TaskDecorator bean, and handle errors in the middleware of a BelfryCustomizer",
          String.join(", ", hooks));
    }
  }

  private void search(Object bean) {
    if (bean == null) {
      return;
    }
    Object scheduler = SpringTasks.withoutProxies(bean);
    String type = scheduler.getClass().getName();
    if (!type.startsWith("org.springframework.scheduling.") && !type.startsWith("java.")) {
      hooks.add("the code of " + type);
      return;
    }
    if (field(scheduler, "errorHandler") != null) {
      hooks.add("its ErrorHandler");
    }
    if (field(scheduler, "taskDecorator") instanceof TaskDecorator decorator
        && !isApplied(decorator)) {
      hooks.add("its TaskDecorator");
    }
    search(field(scheduler, "scheduledExecutor"));
  }

  /** Spring Boot 4 joins several decorator beans into one. */
  private boolean isApplied(TaskDecorator decorator) {
    var applied = beans.getBeansOfType(TaskDecorator.class);
    return applied.containsValue(decorator)
        || (decorator instanceof CompositeTaskDecorator && applied.size() > 1);
  }

  /** Spring's schedulers have no getters for their hooks. */
  private static Object field(Object owner, String name) {
    Field field = ReflectionUtils.findField(owner.getClass(), name);
    return field != null && field.trySetAccessible()
        ? ReflectionUtils.getField(field, owner)
        : null;
  }
}
