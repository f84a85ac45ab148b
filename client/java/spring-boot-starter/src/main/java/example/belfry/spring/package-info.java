/**
 * Runs methods with {@code @Scheduled(scheduler = "belfry")} through Belfry.
 *
 * <p>{@link example.belfry.spring.BelfrySchedule} adds settings to such a method, and {@link
 * example.belfry.spring.BelfryRun} gives it its run. The guide is docs/spring.md in Belfry's
 * repository.
 *
 * <p>These details differ from Spring's scheduler:
 *
 * <ul>
 *   <li>A {@code fixedRate} counts from 1970. A {@code fixedDelay} is first due one delay after its
 *       schedule is created.
 *   <li>Each process hands runs and triggers back until its {@code initialDelay} is over.
 *   <li>With {@code cron = "-"} the schedule stays, and only triggers call the method. A run that
 *       was waiting fails, and the time off is not made up for.
 *   <li>Several {@code @Scheduled} on one method make one schedule, and a due time that they share
 *       runs once. They need one zone, and no {@code fixedDelay}.
 *   <li>Each run has its own thread, which is virtual with {@code spring.threads.virtual.enabled}.
 *   <li>Methods go on after a refresh of Spring Cloud, but a new timing needs a restart.
 * </ul>
 *
 * <p>To inject the run's clock, write {@code @Qualifier("belfryClock") Clock clock}. The MDC of a
 * run has {@code belfry.schedule}, {@code belfry.run} and {@code belfry.attempt}. Runs appear in
 * Spring's timer {@code tasks.scheduled.execution}, and in Actuator's {@code scheduledtasks}.
 *
 * <p>The health indicator {@code belfry} is UNKNOWN while the cluster is down, and DOWN after a
 * refusal. It is no part of the liveness or readiness group.
 */
package example.belfry.spring;
