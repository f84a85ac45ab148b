package example.belfry.spring;

import example.belfry.Handler;
import example.belfry.ResultUnknownException;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.Optional;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.util.ClassUtils;

/**
 * Watches each LockProvider bean for locks that it refuses on the thread of a run.
 *
 * <p>ShedLock then skips the locked code silently. Late runs follow each other within
 * lockAtLeastFor, so that is common. The run is UNKNOWN: other parts of it have run, and the holder
 * of the lock may have done this period.
 */
final class RefusedLocks implements BeanPostProcessor {
  private static final Logger LOG = LoggerFactory.getLogger(RefusedLocks.class);

  /** The name of the last lock that this thread's run did not get. */
  private static final ThreadLocal<String> REFUSED = new ThreadLocal<>();

  private final boolean isOn;

  RefusedLocks(boolean isOn) {
    this.isOn = isOn;
  }

  /** Wraps a handler in the rule above. */
  static Handler around(Handler handler) {
    return run -> {
      forget();
      handler.handle(run);
      if (REFUSED.get() != null) {
        throw new ResultUnknownException(
            "ShedLock has refused the lock "
                + REFUSED.get()
                + ", so work was skipped: check this period, and remove the lock or its lockAtLeastFor");
      }
    };
  }

  /** Drops this thread's refusals so far. */
  static void forget() {
    REFUSED.remove();
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (!isOn || !(bean instanceof LockProvider)) {
      return bean;
    }
    // The application may inject a provider by its class, unless that has no name.
    Class<?> type = ClassUtils.getUserClass(bean);
    boolean hasName = !type.isSynthetic() && !type.isAnonymousClass() && !Proxy.isProxyClass(type);
    if (hasName && !isOpen(type)) {
      LOG.warn(
          "A run succeeds even if the bean {} refuses it a lock, because Belfry cannot subclass {}. Remove its final modifiers, or wrap it in a lambda",
          name,
          type.getName());
      return bean;
    }
    var proxy = new ProxyFactory(bean);
    proxy.setProxyTargetClass(hasName);
    proxy.addAdvice((MethodInterceptor) RefusedLocks::watch);
    return proxy.getProxy();
  }

  private static boolean isOpen(Class<?> type) {
    return !Modifier.isFinal(type.getModifiers())
        && Stream.of(type.getDeclaredConstructors())
            .anyMatch(it -> !Modifier.isPrivate(it.getModifiers()))
        && Stream.of(type.getMethods())
            .filter(it -> it.getDeclaringClass() != Object.class)
            .noneMatch(it -> Modifier.isFinal(it.getModifiers()));
  }

  private static Object watch(MethodInvocation call) throws Throwable {
    Object answer = call.proceed();
    if (Optional.empty().equals(answer)
        && BelfryRun.current().isPresent()
        && call.getMethod().getName().equals("lock")
        && call.getArguments().length == 1
        && call.getArguments()[0] instanceof LockConfiguration lock) {
      REFUSED.set(lock.getName());
    }
    return answer;
  }
}
