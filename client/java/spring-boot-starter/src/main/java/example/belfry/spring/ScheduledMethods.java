package example.belfry.spring;

import example.belfry.ScheduleSpec;
import example.belfry.internal.Libraries;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.core.KotlinDetector;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.AsyncAnnotationAdvisor;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.Schedules;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/**
 * Finds all methods for Belfry, and refuses those that it cannot run.
 *
 * <p>The search reads the bean definitions, and does not rely on Spring's tasks. A set that lacked
 * a lazy bean would retire its schedules.
 */
final class ScheduledMethods implements SmartInitializingSingleton {
  static final String SCHEDULER = "belfry";

  private final ConfigurableListableBeanFactory beans;
  private final EmbeddedValueResolver placeholders;
  private final String owner;
  private final List<Found> found = new ArrayList<>();
  private final List<ScheduledMethod> methods = new ArrayList<>();

  /** A method with any {@code @Scheduled}. The list has only the annotations for Belfry. */
  private record Found(
      String beanName, Class<?> type, Method method, List<Scheduled> annotations) {}

  ScheduledMethods(ConfigurableListableBeanFactory beans, String applicationName) {
    this.beans = beans;
    this.placeholders = new EmbeddedValueResolver(beans);
    this.owner = plain(applicationName);
  }

  /** The application's name as Belfry allows it. Empty if it has none. */
  String owner() {
    return owner;
  }

  List<ScheduledMethod> forBelfry() {
    return List.copyOf(methods);
  }

  /** Returns the scheduled methods of all beans, whichever scheduler they have. */
  Stream<Method> ofAllSchedulers() {
    return found.stream().map(Found::method);
  }

  @Override
  public void afterSingletonsInstantiated() {
    for (String beanName : beans.getBeanDefinitionNames()) {
      if (!beans.getBeanDefinition(beanName).isAbstract()) {
        search(beanName);
      }
    }
    Map<String, Found> byName = new HashMap<>();
    for (Found one : found) {
      try {
        if (one.annotations.isEmpty()) {
          continue;
        }
        ScheduledMethod method = read(one);
        Found other = byName.put(method.name(), one);
        Assert.isNull(
            other,
            () ->
                "the beans "
                    + other.beanName
                    + " and "
                    + one.beanName
                    + " both have a schedule "
                    + method.name()
                    + ". Give each method its own name in @BelfrySchedule, or leave the name out");
        methods.add(method);
      } catch (IllegalArgumentException mistake) {
        throw ScheduledMethod.refusal(one.method, mistake.getMessage());
      }
    }
  }

  private void search(String beanName) {
    Class<?> type = beans.getType(beanName, false);
    if (beans.containsSingleton(beanName) && !beans.isFactoryBean(beanName)) {
      type = AopProxyUtils.ultimateTargetClass(beans.getBean(beanName));
    }
    if (type == null
        || !AnnotationUtils.isCandidateClass(type, List.of(Scheduled.class, Schedules.class))) {
      return;
    }
    Class<?> userClass = ClassUtils.getUserClass(type);
    MethodIntrospector.MetadataLookup<Set<Scheduled>> lookup =
        method -> {
          var all =
              AnnotatedElementUtils.getMergedRepeatableAnnotations(
                  method, Scheduled.class, Schedules.class);
          return all.isEmpty() ? null : all;
        };
    MethodIntrospector.selectMethods(userClass, lookup)
        .forEach((method, all) -> {
          var ours = all.stream().filter(it -> resolve(it.scheduler()).equals(SCHEDULER)).toList();
          boolean isLiteral = all.stream().noneMatch(it -> it.scheduler().contains("{"));
          if (ours.isEmpty()
              && isLiteral
              && AnnotatedElementUtils.hasAnnotation(method, BelfrySchedule.class)) {
            throw ScheduledMethod.refusal(
                method,
                "it has @BelfrySchedule, but would run in every replica. Add scheduler = \"belfry\" to @Scheduled");
          }
          found.add(new Found(beanName, userClass, method, ours));
        });
  }

  private ScheduledMethod read(Found one) {
    Assert.isTrue(
        beans.isSingleton(one.beanName),
        () ->
            "the bean "
                + one.beanName
                + " is no singleton. Move the method to a singleton that calls this bean");
    // This creates a lazy bean, so that Spring makes its tasks.
    Object bean = beans.getBean(one.beanName);
    refuseAsynchronous(one, bean);
    BelfrySchedule settings =
        Objects.requireNonNullElseGet(
            AnnotatedElementUtils.findMergedAnnotation(one.method, BelfrySchedule.class),
            () -> MergedAnnotation.of(BelfrySchedule.class).synthesize());
    String name = settings.name().isEmpty() ? defaultName(one) : resolve(settings.name());
    Assert.isTrue(
        name.matches("[A-Za-z0-9._-]{1,128}"),
        () ->
            "the name "
                + name
                + " is not 1 to 128 letters, digits, dots, hyphens and underscores. Give another in @BelfrySchedule");
    MethodTiming timing = MethodTiming.of(one.annotations, this::resolve);
    ScheduleSpec spec;
    try {
      spec = ScheduledMethod.spec(timing, settings, this::resolve);
    } catch (LinkageError error) {
      throw Libraries.misfit(error);
    }
    return new ScheduledMethod(name, bean, one.method, timing, spec);
  }

  private static void refuseAsynchronous(Found one, Object bean) {
    String consequence = ", so a run would succeed before its work is done. ";
    Assert.isTrue(
        !AnnotatedElementUtils.hasAnnotation(one.method, Async.class)
            && !AnnotatedElementUtils.hasAnnotation(one.type, Async.class),
        "it is @Async" + consequence + "Remove @Async, because each run has a thread of its own");
    Assert.isTrue(
        !KotlinDetector.isSuspendingFunction(one.method),
        "it is a suspending function" + consequence + "Make it a plain function with runBlocking");
    Assert.isTrue(
        !isAdvisedAsync(one, bean),
        "@EnableAsync moves it to another thread"
            + consequence
            + "Remove the annotation that asks for that");
    ResolvableType returned = ResolvableType.forMethodReturnType(one.method, one.type);
    ResolvableType element =
        returned.isArray() ? returned.getComponentType() : returned.asCollection().getGeneric();
    Class<?> result = element.resolve(returned.toClass());
    Assert.isTrue(
        Stream.of(Future.class, CompletionStage.class, Flow.Publisher.class)
                .noneMatch(it -> it.isAssignableFrom(result))
            && ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) == null,
        "it returns a "
            + result.getSimpleName()
            + consequence
            + "Return void, and wait in the method with join() or block()");
  }

  /** Spring also obeys Jakarta's Asynchronous, and an annotation that the application names. */
  private static boolean isAdvisedAsync(Found one, Object bean) {
    return bean instanceof Advised proxy
        && Stream.of(proxy.getAdvisors())
            .anyMatch(it ->
                it instanceof AsyncAnnotationAdvisor async
                    && async.getPointcut().getMethodMatcher().matches(one.method, one.type));
  }

  /** Several beans of one class are told apart by their names. */
  private String defaultName(Found one) {
    boolean hasTwin =
        found.stream()
            .anyMatch(other ->
                !other.annotations.isEmpty()
                    && !other.beanName.equals(one.beanName)
                    && other.type.getSimpleName().equals(one.type.getSimpleName())
                    && other.method.getName().equals(one.method.getName()));
    String middle =
        hasTwin || one.type.isAnonymousClass() ? one.beanName : one.type.getSimpleName();
    return owner + "." + plain(middle + "." + one.method.getName());
  }

  static String plain(String name) {
    return name.replaceAll("[^A-Za-z0-9._-]", "-");
  }

  private String resolve(String text) {
    return Objects.requireNonNullElse(placeholders.resolveStringValue(text), "").strip();
  }
}
