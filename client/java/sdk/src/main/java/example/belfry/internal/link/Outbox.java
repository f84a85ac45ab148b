package example.belfry.internal.link;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import belfry.v1.Begin;
import belfry.v1.Begins;
import belfry.v1.Completion;
import belfry.v1.Completions;
import belfry.v1.Credits;
import belfry.v1.Declines;
import belfry.v1.Drain;
import belfry.v1.ExecutorMessage;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;

/**
 * The changes of the table that the leader of one stream has yet to hear. The slots limit its
 * queues, because each offer uses up a credit.
 */
final class Outbox {
  /** The contract's limit on the items of one message. */
  static final int ITEMS_MAX = 4096;

  /** A node takes at least 4 MiB. A quarter of that keeps the next KeepAlive from waiting long. */
  static final int BYTES_MAX = 1 << 20;

  final Queue<Entry> begins = new ArrayDeque<>();
  final Queue<Entry> ends = new ArrayDeque<>();
  final Queue<Long> declines = new ArrayDeque<>();
  boolean isDrainDue;
  // The leader may still make so many offers.
  private int credit;

  void spendCredit() {
    credit = Math.max(0, credit - 1);
  }

  /** Takes the messages that are due, at most one of each kind. */
  List<ExecutorMessage> take(int freeSlots) {
    List<ExecutorMessage> messages = new ArrayList<>();
    if (isDrainDue) {
      isDrainDue = false;
      messages.add(ExecutorMessage.newBuilder().setDrain(Drain.getDefaultInstance()).build());
    }
    if (!ends.isEmpty()) {
      messages.add(ExecutorMessage.newBuilder().setCompletions(takeCompletions()).build());
    }
    Begins.Builder asked = takeBegins();
    if (asked.getBeginsCount() > 0) {
      messages.add(ExecutorMessage.newBuilder().setBegins(asked).build());
    }
    if (!declines.isEmpty()) {
      Declines.Builder batch = Declines.newBuilder();
      while (!declines.isEmpty() && batch.getRunIdsCount() < ITEMS_MAX) {
        batch.addRunIds(declines.remove());
      }
      messages.add(ExecutorMessage.newBuilder().setDeclines(batch).build());
    }
    if (freeSlots > credit) {
      messages.add(
          ExecutorMessage.newBuilder()
              .setCredits(Credits.newBuilder().setCount(freeSlots - credit))
              .build());
      credit = freeSlots;
    }
    return messages;
  }

  boolean hasMore() {
    return !begins.isEmpty() || !ends.isEmpty() || !declines.isEmpty();
  }

  private Begins.Builder takeBegins() {
    Begins.Builder batch = Begins.newBuilder();
    long now = System.nanoTime();
    while (!begins.isEmpty() && batch.getBeginsCount() < ITEMS_MAX) {
      Entry entry = begins.remove();
      if (entry.state == Entry.State.ASKED) {
        entry.sentAt = now;
        batch.addBegins(
            Begin.newBuilder()
                .setRunId(entry.runId())
                .setAttempt(entry.offer.grant().getAttempt()));
      }
    }
    return batch;
  }

  private Completions.Builder takeCompletions() {
    Completions.Builder batch = Completions.newBuilder();
    long now = System.nanoTime();
    int bytes = 0;
    while (!ends.isEmpty() && bytes < BYTES_MAX && batch.getCompletionsCount() < ITEMS_MAX) {
      Entry entry = ends.remove();
      entry.sentAt = now;
      Completion completion =
          entry.completion.setEndedAgoMs(NANOSECONDS.toMillis(now - entry.endedAt)).build();
      bytes += completion.getSerializedSize();
      batch.addCompletions(completion);
    }
    return batch;
  }
}
