package example.belfry.spring;

import example.belfry.Handler;
import example.belfry.NotStartedException;
import example.belfry.ResultUnknownException;
import example.belfry.Run;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.spring.ExtendedLockConfigurationExtractor;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.annotation.MergedAnnotations;

/**
 * A {@code @SchedulerLock} that stays on a method while replicas of the old release may run.
 *
 * <p>A free lock does not show that a period is undone. An old replica may have done 02:00 and
 * freed the lock by 02:00:00.005. So the lock is taken ahead of each instant, which keeps all old
 * replicas out. A second lock, the receipt, records that for the replica that gets the run.
 *
 * <pre>
 * 01:59:30  a new replica takes the lock, and writes the receipt for 02:00
 * 02:00:00  old replicas find the lock taken, and skip
 * later     the run for 02:00 finds the receipt, and calls the method
 * </pre>
 *
 * <p>A run without a receipt is UNKNOWN, and does not call the method. A fixed delay has no
 * periods, so its run waits for the lock.
 */
final class LeftLock {
  private static final Logger LOG = LoggerFactory.getLogger(LeftLock.class);

  /**
   * The lock is taken this long before an instant. Half of it is the allowance for clocks that
   * differ.
   */
  private static final Duration LEAD_MAX = Duration.ofSeconds(30);

  /** Belfry catches up on one day by default. */
  private static final Duration RECEIPT_KEPT_FOR = Duration.ofDays(1);

  /** ShedLock's KeepAliveLockProvider refuses a shorter lockAtMostFor. */
  private static final Duration AT_MOST_MIN = Duration.ofSeconds(30);

  private static final String NOT_CALLED =
      "the method was not called, because a replica without Belfry may have done this period: ";

  /** Makes ShedLock's own interceptor, and LockAssert, see the lock as held by this thread. */
  private static final LockingTaskExecutor RESERVED =
      new DefaultLockingTaskExecutor(any -> Optional.of(new Reserved()));

  private final MethodTiming timing;
  private final LockProvider provider;
  private final LockConfiguration lock;
  private final AtomicInteger openRuns = new AtomicInteger();

  /** The name of a lock that only this object takes. */
  private volatile String ownName = unusedName();

  LeftLock(MethodTiming timing, LockProvider provider, LockConfiguration lock) {
    this.timing = timing;
    this.provider = provider;
    this.lock = lock;
  }

  /** Returns the lock of a method, if it has one and ShedLock is on. */
  static Optional<LeftLock> of(ScheduledMethod method, ScheduledMethods all, BeanFactory beans) {
    var extractor =
        beans.getBeanProvider(ExtendedLockConfigurationExtractor.class).getIfAvailable();
    if (extractor == null) {
      return Optional.empty();
    }
    return extractor
        .getLockConfiguration(method.bean(), method.method(), new Object[0])
        .map(lock -> {
          long users =
              all.ofAllSchedulers()
                  .flatMap(other ->
                      extractor.getLockConfiguration(new Object(), other, new Object[0]).stream())
                  .filter(other -> other.getName().equals(lock.getName()))
                  .count();
          if (users > 1) {
            throw ScheduledMethod.refusal(
                method.method(),
                "another scheduled method shares its lock "
                    + lock.getName()
                    + ", and would be kept out. First deploy a release in which each has its own lock");
          }
          LOG.info(
              "{} still has the lock {}. Remove @SchedulerLock once no release without Belfry can return",
              method.name(),
              lock.getName());
          return new LeftLock(method.timing(), provider(method, beans), lock);
        });
  }

  /** Wraps the method's handler in the rule above. */
  Handler around(Handler handler) {
    return run -> {
      openRuns.incrementAndGet();
      try {
        handle(handler, run);
      } finally {
        openRuns.decrementAndGet();
      }
    };
  }

  boolean hasOpenRun() {
    return openRuns.get() > 0;
  }

  /** Reserves the next instant if it is near. Returns the time at which to call again, if any. */
  Optional<Instant> reserve(Instant now) {
    return timing
        .next(now)
        .map(instant -> {
          Duration lead = lead(instant);
          if (now.isBefore(instant.minus(lead))) {
            return instant.minus(lead);
          }
          Instant deadline = instant.minus(lead.dividedBy(2));
          if (!now.isBefore(deadline)) {
            return instant;
          }
          try {
            if (hold(lock.getName(), Duration.between(Instant.now(), heldUntil(instant)))) {
              // A slow database may have granted the lock after an old replica had freed it.
              if (Instant.now().isBefore(deadline)) {
                hold(receipt(instant), RECEIPT_KEPT_FOR);
              }
              return instant;
            }
          } catch (RuntimeException failure) {
            LOG.warn("Cannot reserve the lock {} for {}", lock.getName(), instant, failure);
          }
          return now.plus(lead.dividedBy(8));
        });
  }

  private void handle(Handler handler, Run run) throws Exception {
    if (timing.delay().isPresent()) {
      whenFree(handler, run);
      return;
    }
    // A person has asked for a trigger or a repair, and knows better than the lock.
    if (!run.isManual() && !run.isBackfill() && !hasReceipt(run.nominalTime())) {
      throw new ResultUnknownException(
          NOT_CALLED + "the lock " + lock.getName() + " was not reserved for it");
    }
    call(RESERVED, handler, run);
  }

  /** Half of the time since the instant before, up to the maximum. */
  private Duration lead(Instant instant) {
    Instant previous = instant.minus(LEAD_MAX.multipliedBy(2));
    for (var next = timing.next(previous);
        next.isPresent() && next.get().isBefore(instant);
        next = timing.next(previous)) {
      previous = next.get();
    }
    return Duration.between(previous, instant).dividedBy(2);
  }

  /**
   * An old replica with a busy scheduler fires late, so the lock stays for lockAtMostFor. One with
   * a fixed rate fires at any time, so the lock stays until the next reservation.
   */
  private Instant heldUntil(Instant instant) {
    Instant limit = instant.plus(lock.getLockAtMostFor()).plus(LEAD_MAX);
    Instant nextReservation =
        timing.next(instant).map(next -> next.minus(lead(next))).orElse(limit);
    return timing.rates().isEmpty() && limit.isBefore(nextReservation) ? limit : nextReservation;
  }

  /** Runs of one schedule do not overlap, so no other replica probes the receipt at this moment. */
  private boolean hasReceipt(Instant instant) {
    checkProvider();
    try {
      return !hold(receipt(instant), Duration.ZERO);
    } catch (RuntimeException failure) {
      // The probe may have taken the lock, which another try would then read as a receipt.
      throw new ResultUnknownException(
          NOT_CALLED + "cannot read the reservation of the lock " + lock.getName(), failure);
    }
  }

  /**
   * Hands the run back unless a free lock can be taken. ShedLock answers "taken" after some errors,
   * such as those of a read-only database, and that would read as a receipt.
   */
  private void checkProvider() {
    String name = ownName;
    String mistake = "cannot write to the store of the lock " + lock.getName();
    // After a failure the lock may be held, and ShedLock does not try to insert its row again.
    ownName = unusedName();
    boolean isGranted;
    try {
      isGranted = hold(name, Duration.ZERO);
    } catch (RuntimeException failure) {
      throw new NotStartedException(mistake, failure);
    }
    if (!isGranted) {
      throw new NotStartedException(mistake);
    }
    ownName = name;
  }

  private String receipt(Instant instant) {
    return nameOf(UUID.nameUUIDFromBytes(lock.getName().getBytes(StandardCharsets.UTF_8)), instant);
  }

  private static String unusedName() {
    return nameOf(UUID.randomUUID(), Instant.now());
  }

  /** The name fits ShedLock's column of 64 characters. */
  private static String nameOf(UUID id, Instant instant) {
    return "belfry-" + id + "-" + instant.toEpochMilli();
  }

  /** Takes a lock that frees itself after a time. Returns false if it is taken. */
  private boolean hold(String name, Duration time) {
    var taken =
        provider.lock(new LockConfiguration(Instant.now(), name, time.plus(AT_MOST_MIN), time));
    taken.ifPresent(SimpleLock::unlock);
    return taken.isPresent();
  }

  private void whenFree(Handler handler, Run run) throws Exception {
    if (!call(new DefaultLockingTaskExecutor(provider), handler, run)) {
      throw new NotStartedException("the lock " + lock.getName() + " is taken");
    }
  }

  /** Returns false if the lock is taken. */
  private boolean call(LockingTaskExecutor executor, Handler handler, Run run) throws Exception {
    var now =
        new LockConfiguration(
            Instant.now(), lock.getName(), lock.getLockAtMostFor(), lock.getLockAtLeastFor());
    LockingTaskExecutor.TaskWithResult<Run> task =
        () -> {
          // The probe of a receipt is a refusal, too.
          RefusedLocks.forget();
          handler.handle(run);
          return run;
        };
    try {
      return executor.executeWithLock(task, now).wasExecuted();
    } catch (Exception | Error thrown) {
      throw thrown;
    } catch (Throwable thrown) {
      throw new IllegalStateException(thrown);
    }
  }

  /**
   * ShedLock looks for its annotation LockProviderToUse on the method, the class and the package.
   */
  private static LockProvider provider(ScheduledMethod scheduled, BeanFactory beans) {
    Method method = scheduled.method();
    Class<?> type = AopProxyUtils.ultimateTargetClass(scheduled.bean());
    return Stream.of(method, type, type.getPackage())
        .map(place ->
            MergedAnnotations.from(place, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY)
                .get("net.javacrumbs.shedlock.spring.annotation.LockProviderToUse"))
        .filter(annotation -> annotation.isPresent())
        .findFirst()
        .map(annotation -> beans.getBean(annotation.getString("value"), LockProvider.class))
        .orElseGet(() -> beans.getBean(LockProvider.class));
  }

  /** The reservation frees itself, and the next one extends it. */
  private static final class Reserved implements SimpleLock {
    @Override
    public void unlock() {}

    @Override
    public Optional<SimpleLock> extend(Duration atMostFor, Duration atLeastFor) {
      return Optional.of(this);
    }
  }
}
