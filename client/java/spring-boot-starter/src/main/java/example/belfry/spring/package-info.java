/**
 * Runs methods with {@code @Scheduled(scheduler = "belfry")} through Belfry.
 *
 * <p>{@link example.belfry.spring.BelfrySchedule} adds settings to such a method, and {@link
 * example.belfry.spring.BelfryRun} gives it its run. The guide is docs/spring.md in Belfry's
 * repository.
 */
package example.belfry.spring;
