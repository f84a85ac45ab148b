/**
 * The Java SDK of Belfry, a distributed cron for jobs that must not run twice.
 *
 * <p>A {@link example.belfry.BelfryService} declares the schedules of a program and carries out
 * their runs. A {@link example.belfry.BelfryClient} sets reminders and makes all other calls. No
 * method takes or returns null.
 */
package example.belfry;
