package example.belfry.internal.attempt;

import example.belfry.Run;
import example.belfry.StopReason;
import java.io.PrintWriter;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Consumer;

/** The view of an attempt that its handler gets. */
final class OfferedRun implements Run {
  private final Offer offer;
  private final long token;
  private final Attempt attempt;

  OfferedRun(Offer offer, long token, Attempt attempt) {
    this.offer = offer;
    this.token = token;
    this.attempt = attempt;
  }

  @Override
  public String name() {
    return offer.own().getRun();
  }

  @Override
  public String namespace() {
    return offer.namespace();
  }

  @Override
  public String schedule() {
    return offer.schedule();
  }

  @Override
  public String handler() {
    return offer.grant().getHandler();
  }

  @Override
  public Optional<String> item() {
    return unlessEmpty(offer.grant().getItem());
  }

  @Override
  public Instant nominalTime() {
    return Instant.ofEpochMilli(offer.own().getNominalUnixMs());
  }

  @Override
  public Instant scheduledTime() {
    return Instant.ofEpochMilli(offer.own().getScheduledUnixMs());
  }

  @Override
  public Instant windowStart() {
    return Instant.ofEpochMilli(offer.own().getWindowStartUnixMs());
  }

  @Override
  public int mergedCount() {
    return offer.grant().getMergedCount();
  }

  @Override
  public int attempt() {
    return offer.grant().getAttempt();
  }

  @Override
  public int maxAttempts() {
    return offer.grant().getMaxAttempts();
  }

  @Override
  public String periodKey() {
    return unlessEmpty(offer.own().getPeriodKey()).orElseGet(this::idempotencyKey);
  }

  @Override
  public String idempotencyKey() {
    return offer.own().getIdempotencyKey();
  }

  @Override
  public long fencingToken() {
    return token;
  }

  @Override
  public boolean isManual() {
    return offer.grant().getManual();
  }

  @Override
  public boolean isBackfill() {
    return offer.grant().getBackfill();
  }

  @Override
  public Optional<String> traceParent() {
    return unlessEmpty(offer.grant().getTraceParent());
  }

  @Override
  public byte[] payload() {
    return offer.grant().getPayload().toByteArray();
  }

  @Override
  public Map<String, String> params() {
    return offer.grant().getParamsMap();
  }

  @Override
  public Optional<Duration> timeout() {
    long millis = offer.grant().getAttemptTimeoutMs();
    return millis > 0 ? Optional.of(Duration.ofMillis(millis)) : Optional.empty();
  }

  @Override
  public PrintWriter output() {
    return attempt.output().writer();
  }

  @Override
  public void hide(String name, String value) {
    attempt.output().hide(name, value);
  }

  @Override
  public void progress(String note) {
    attempt.progress(note);
  }

  @Override
  public void extend() {
    attempt.extend();
  }

  @Override
  public Optional<StopReason> stopReason() {
    return attempt.stopReason();
  }

  @Override
  public void onStop(Consumer<StopReason> listener) {
    attempt.onStop(Objects.requireNonNull(listener, "listener"));
  }

  @Override
  public String toString() {
    return name() + ", attempt " + attempt();
  }

  private static Optional<String> unlessEmpty(String text) {
    return text.isEmpty() ? Optional.empty() : Optional.of(text);
  }
}
