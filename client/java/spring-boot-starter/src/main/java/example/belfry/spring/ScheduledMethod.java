package example.belfry.spring;

import belfry.v1.UnknownOutcomePolicy;
import example.belfry.Handler;
import example.belfry.NoRetryException;
import example.belfry.ResultUnknownException;
import example.belfry.ScheduleSpec;
import java.lang.reflect.Method;
import java.lang.reflect.UndeclaredThrowableException;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.UnaryOperator;
import org.springframework.aop.support.AopUtils;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.support.ScheduledMethodRunnable;

/** A method of one bean, with the schedule that Belfry keeps for it. */
record ScheduledMethod(
    String name, Object bean, Method method, MethodTiming timing, ScheduleSpec spec) {
  /** The protocol sets this limit for the name of a handler. */
  private static final int NAME_LENGTH_MAX = 128;

  static ScheduleSpec spec(
      MethodTiming timing, BelfrySchedule settings, UnaryOperator<String> resolve) {
    ScheduleSpec spec = timing.spec();
    String timeout = resolve.apply(settings.timeout());
    if (!timeout.isEmpty()) {
      spec = spec.timeout(DurationStyle.detectAndParse(timeout));
    }
    String formerly = resolve.apply(settings.formerly());
    if (!formerly.isEmpty()) {
      spec = spec.formerly(formerly);
    }
    if (settings.retries() != 0) {
      spec = spec.retries(settings.retries());
    }
    // Spring's own scheduler makes up for no period.
    spec = settings.owesEach() ? spec.owesEach() : spec.owesLatest();
    if (settings.safeToRepeat()) {
      // Without a retry left, the policy RETRY leaves the run UNKNOWN.
      var policy =
          settings.retries() > 0
              ? UnknownOutcomePolicy.UNKNOWN_OUTCOME_POLICY_RETRY
              : UnknownOutcomePolicy.UNKNOWN_OUTCOME_POLICY_FAIL;
      spec = spec.customize(it -> it.getPoliciesBuilder().setUnknownOutcomePolicy(policy));
    }
    return spec;
  }

  static IllegalStateException refusal(Method method, String why) {
    return new IllegalStateException("Belfry cannot schedule " + label(method) + ": " + why);
  }

  static String label(Method method) {
    return method.getDeclaringClass().getName() + "." + method.getName() + "()";
  }

  /**
   * A method that is off has a handler of another name, so the cluster offers it no runs of a
   * release that has it on.
   */
  String handlerName() {
    if (!timing.isOff()) {
      return name;
    }
    String off = name + ".off";
    return off.length() <= NAME_LENGTH_MAX
        ? off
        : UUID.nameUUIDFromBytes(name.getBytes(StandardCharsets.UTF_8)) + ".off";
  }

  /** Returns the handler that calls Spring's task for this method inside its lock. */
  Handler handler(SpringTasks tasks, TaskDecorator decorator, UnaryOperator<Handler> lock) {
    // Spring makes no task for "-", but a trigger still calls the method.
    Runnable direct =
        new ScheduledMethodRunnable(bean, AopUtils.selectInvocableMethod(method, bean.getClass()));
    return run -> {
      if (timing.isOff() && !run.isManual()) {
        // A run that was handed back would keep triggers waiting.
        throw new NoRetryException(
            "the method was not called, because it is switched off by cron = \"-\": switch it on before a repair");
      }
      Runnable body = timing.isOff() ? direct : tasks.callable(this);
      lock.apply(locked -> call(body, decorator)).handle(run);
      // A method that was written for Spring often catches the interrupt, and returns half done.
      if (run.stopReason().isPresent()) {
        throw new ResultUnknownException(
            "the method has returned after an interrupt, so its work may be incomplete");
      }
    };
  }

  /** A later post-processor or a refresh may put other proxies around the same object. */
  @SuppressWarnings("ReferenceEquality")
  boolean has(SpringTasks.Task task) {
    return task.method.getMethod().getName().equals(method.getName())
        && SpringTasks.withoutProxies(task.method.getTarget()) == SpringTasks.withoutProxies(bean);
  }

  /** Throws what the method has thrown, even if the decorator catches it. */
  private static void call(Runnable body, TaskDecorator decorator) throws Exception {
    var failure =
        new AtomicReference<Throwable>(
            new IllegalStateException("a TaskDecorator has returned before the method"));
    decorator
        .decorate(() -> {
          try {
            body.run();
            failure.set(null);
          } catch (RuntimeException | Error thrown) {
            boolean isWrapper =
                thrown instanceof UndeclaredThrowableException && thrown.getCause() != null;
            failure.set(isWrapper ? thrown.getCause() : thrown);
          }
        })
        .run();
    if (failure.get() instanceof Exception exception) {
      throw exception;
    }
    if (failure.get() instanceof Error error) {
      throw error;
    }
    if (failure.get() != null) {
      throw new UndeclaredThrowableException(failure.get());
    }
  }
}
