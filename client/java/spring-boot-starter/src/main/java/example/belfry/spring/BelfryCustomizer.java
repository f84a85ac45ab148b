package example.belfry.spring;

import example.belfry.BelfryService;

/** A bean that adds handlers, schedules or middleware to the executor, or changes its settings. */
@FunctionalInterface
public interface BelfryCustomizer {
  /**
   * Changes the builder after the starter has filled it. Each new connection of a context calls it
   * again.
   */
  void customize(BelfryService.Builder builder);
}
