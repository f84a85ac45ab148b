package example.belfry.internal.link;

import belfry.v1.BeginReply;
import belfry.v1.Cancel;
import belfry.v1.Completion;
import belfry.v1.CompletionAck;
import belfry.v1.ExecutorMessage;
import belfry.v1.ExecutorReply;
import belfry.v1.Grant;
import belfry.v1.Held;
import belfry.v1.OutputRequest;
import belfry.v1.Sibling;
import belfry.v1.Welcome;
import example.belfry.StopReason;
import example.belfry.internal.Nanos;
import example.belfry.internal.attempt.Attempt;
import example.belfry.internal.attempt.Offer;
import example.belfry.internal.attempt.Texts;
import example.belfry.internal.link.Entry.State;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * The table of the runs that an executor holds. Any thread may use it, and no code of the
 * application runs under its monitor.
 *
 * <pre>
 * Grant ──► ASKED ──token──► RUNNING ──code has ended──► ENDED ──acknowledged──► (removed)
 * </pre>
 *
 * An entry keeps its slot until it is removed. So the slots also limit the completions that wait
 * for a leader.
 */
final class Leases {
  // The leader does not say when a reader of a run's output has left.
  private static final int READERS_MAX = 256;

  /** Tells the writer of the stream that something is due. */
  final Signal changed = new Signal();

  private final Settings settings;
  private final Runner runner;
  private final Runnable onDrained;
  private final Map<Long, Entry> table = new LinkedHashMap<>();
  private final Started started = new Started();
  private Outbox outbox = new Outbox();
  private Welcome welcome = Welcome.getDefaultInstance();
  private boolean isDraining;

  /** Calls {@code onDrained} whenever the table is empty during a drain. */
  Leases(Settings settings, Runner runner, Runnable onDrained) {
    this.settings = settings;
    this.runner = runner;
    this.onDrained = onDrained;
  }

  /** Returns the leases to name in Hello (DIAL-3). */
  synchronized List<Held> held() {
    List<Held> all = new ArrayList<>();
    for (Entry entry : table.values()) {
      Held.Builder held = Held.newBuilder().setRunId(entry.runId()).setFencingToken(entry.token);
      if (entry.state == State.RUNNING) {
        entry.toldDeadline = entry.attempt.extendedTo();
        entry.toldDeadline.ifPresent(
            deadline -> held.setExtendedForMs(Nanos.millisUntil(deadline)));
      }
      if (entry.state != State.ASKED) {
        all.add(held.build());
      }
    }
    return all;
  }

  /** Begins a stream. Everything without an answer is said again. */
  synchronized void connected(Welcome accepted) {
    welcome = accepted;
    outbox = new Outbox();
    outbox.isDrainDue = isDraining;
    for (Entry entry : table.values()) {
      entry.sentAt = System.nanoTime();
      switch (entry.state) {
        case ASKED -> outbox.begins.add(entry);
        case RUNNING -> {
          entry.toldNote = "";
          entry.readers = List.of();
        }
        case ENDED -> outbox.ends.add(entry);
      }
    }
    changed.raise();
  }

  synchronized void heard(ExecutorReply reply) {
    switch (reply.getMessageCase()) {
      case GRANTS -> reply.getGrants().getGrantsList().forEach(this::granted);
      case BEGIN_REPLIES -> {
        List<Runner.Start> starts = new ArrayList<>();
        reply.getBeginReplies().getRepliesList().forEach(answer -> answered(answer, starts));
        runner.launch(starts);
      }
      case COMPLETION_ACKS -> reply.getCompletionAcks().getAcksList().forEach(this::acknowledged);
      case CANCELS -> reply.getCancels().getCancelsList().forEach(this::cancelled);
      case OUTPUT_REQUESTS -> reply.getOutputRequests().getRequestsList().forEach(this::requested);
      case DRAIN_REQUEST -> drain();
      case WELCOME, KEEP_ALIVE, CHECK, MESSAGE_NOT_SET -> {}
    }
    afterChange();
  }

  synchronized void drain() {
    if (!isDraining) {
      isDraining = true;
      outbox.isDrainDue = true;
    }
    afterChange();
  }

  /** Takes the messages that are due. */
  synchronized List<ExecutorMessage> outgoing() {
    List<ExecutorMessage> messages =
        outbox.take(isDraining ? 0 : settings.hello().getSlots() - table.size());
    if (outbox.hasMore()) {
      changed.raise();
    }
    return messages;
  }

  /** Takes the notes, extensions and output of running code. */
  synchronized List<ExecutorMessage> news() {
    News news = new News(welcome.getAttemptMaxMs() != 0);
    for (Entry entry : table.values()) {
      if (entry.state == State.RUNNING) {
        news.gather(entry);
      }
    }
    return news.messages();
  }

  synchronized boolean isEmpty() {
    return table.isEmpty();
  }

  /** Returns the names of the runs in the table, in order. */
  synchronized List<String> names() {
    return table.values().stream().map(entry -> entry.offer.own().getRun()).sorted().toList();
  }

  /** Returns the longest time for which a Begin or a completion has waited for its answer. */
  synchronized long longestWaitNanos() {
    long now = System.nanoTime();
    long longest = 0;
    for (Entry entry : table.values()) {
      if (entry.state != State.RUNNING) {
        longest = Math.max(longest, now - entry.sentAt);
      }
    }
    return longest;
  }

  private void granted(Grant grant) {
    offered(Offer.of(grant));
    for (Sibling sibling : grant.getSiblingsList()) {
      offered(new Offer(grant, sibling));
    }
  }

  private void offered(Offer offer) {
    outbox.spendCredit();
    Long id = offer.own().getRunId();
    Entry known = table.get(id);
    if (known != null
        && known.state == State.ASKED
        && known.offer.grant().getAttempt() == offer.grant().getAttempt()) {
      return;
    }
    if (known != null || !takes(offer)) {
      outbox.declines.add(id);
      return;
    }
    Entry entry = new Entry(offer);
    table.put(id, entry);
    outbox.begins.add(entry);
  }

  private boolean takes(Offer offer) {
    return !isDraining
        && table.size() < settings.hello().getSlots()
        && settings.handlers().containsKey(offer.grant().getHandler())
        && settings.hello().getNamespaces(0).equals(offer.namespace())
        && !started.contains(offer);
  }

  private void answered(BeginReply answer, List<Runner.Start> starts) {
    Entry entry = find(answer.getRunId(), 0, State.ASKED);
    if (entry == null) {
      return;
    }
    entry.token = answer.getFencingToken();
    if (answer.getLostFencingToken() != 0) {
      entry.token = answer.getLostFencingToken();
      withdraw(
          entry, Completion.Result.NOT_STARTED, "the lease was lost before its answer arrived");
    } else if (entry.token == 0) {
      // The outbox may still have its Begin, and passes over an entry that has ended.
      entry.state = State.ENDED;
      table.remove(answer.getRunId());
    } else if (entry.cancel != null && entry.cancel.getFencingToken() == entry.token) {
      withdraw(
          entry,
          Completion.Result.CANCELLED,
          "cancelled before it began: " + entry.cancel.getReason());
    } else if (isDraining) {
      withdraw(entry, Completion.Result.NOT_STARTED, "the executor is draining");
    } else if (System.nanoTime() - entry.sentAt
        >= Nanos.ofMillis(entry.offer.grant().getLeaseDurationMs())) {
      withdraw(
          entry,
          Completion.Result.NOT_STARTED,
          "the answer to the start request took longer than the lease");
    } else {
      starts.add(begin(entry));
    }
  }

  private Runner.Start begin(Entry entry) {
    started.add(entry.offer);
    long longestNanos = Nanos.ofMillis(welcome.getAttemptMaxMs());
    Attempt.Reporter reporter =
        (attempt, completion, failure) -> {
          long endedAt = System.nanoTime();
          Completion.Result result = completion.getResult();
          String message = completion.getMessage();
          runner.forget(attempt);
          end(entry, completion, endedAt);
          // A logger that blocks must not hold up the report. A stack trace may show a secret.
          Notices.ended(
              entry.offer, result, message, attempt.output().hasSecrets() ? null : failure);
        };
    entry.state = State.RUNNING;
    entry.attempt = new Attempt(entry.offer, entry.token, longestNanos, reporter);
    return new Runner.Start(
        entry.attempt, settings.handlers().get(entry.offer.grant().getHandler()));
  }

  private void withdraw(Entry entry, Completion.Result result, String message) {
    end(
        entry,
        Completion.newBuilder().setResult(result).setMessage(Texts.message(message)),
        System.nanoTime());
  }

  private synchronized void end(Entry entry, Completion.Builder completion, long at) {
    if (completion.getResult() == Completion.Result.NOT_STARTED
        || completion.getDetail() == Completion.Detail.BLOCKED) {
      started.remove(entry.offer);
    }
    entry.state = State.ENDED;
    entry.attempt = null;
    entry.readers = List.of();
    entry.completion = completion.setRunId(entry.runId()).setFencingToken(entry.token);
    entry.endedAt = at;
    entry.sentAt = System.nanoTime();
    outbox.ends.add(entry);
    changed.raise();
  }

  private void acknowledged(CompletionAck ack) {
    if (find(ack.getRunId(), ack.getFencingToken(), State.ENDED) != null) {
      table.remove(ack.getRunId());
    }
  }

  private void cancelled(Cancel cancel) {
    Entry asked = find(cancel.getRunId(), 0, State.ASKED);
    if (asked != null) {
      asked.cancel = cancel;
    }
    Entry running = find(cancel.getRunId(), cancel.getFencingToken(), State.RUNNING);
    if (running != null) {
      runner.stop(running.attempt, StopReason.CANCELLED, cancel.getReason());
    }
  }

  private void requested(OutputRequest request) {
    Entry entry = find(request.getRunId(), request.getFencingToken(), State.RUNNING);
    if (entry != null) {
      entry.readers = new ArrayList<>(entry.readers);
      entry.readers.removeIf(former -> former.getId() == request.getId());
      if (entry.readers.size() == READERS_MAX) {
        entry.readers.remove(0);
      }
      entry.readers.add(request);
    }
  }

  private Entry find(long id, long token, State state) {
    Entry entry = table.get(id);
    return entry != null && entry.token == token && entry.state == state ? entry : null;
  }

  private void afterChange() {
    changed.raise();
    if (isDraining && table.isEmpty()) {
      onDrained.run();
    }
  }
}
