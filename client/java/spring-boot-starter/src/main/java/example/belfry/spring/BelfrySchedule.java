package example.belfry.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Optional settings of a method with {@code @Scheduled(scheduler = "belfry")}. Texts may contain
 * placeholders.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface BelfrySchedule {
  /**
   * The whole name of the schedule. The default is {@code application.Class.method}, with the
   * bean's name in place of a class that has several beans. All services of a namespace share the
   * names.
   */
  String name() default "";

  /** The whole name that the schedule had before. It keeps its runs, owed periods and pause. */
  String formerly() default "";

  /** The number of further attempts after a failed one. */
  int retries() default 0;

  /** Gives each period a run of its own. By default, one late run stands for all missed ones. */
  boolean owesEach() default false;

  /**
   * The time after which the method is interrupted, such as {@code 10m}. The default is 30 days.
   * Belfry then reports a run that takes more than an hour.
   */
  String timeout() default "";

  /**
   * Says that doing the work twice does no harm. A run whose process has crashed then counts as
   * failed, and not as unknown. With retries it is tried again, and only a lost last attempt is
   * unknown.
   */
  boolean safeToRepeat() default false;
}
