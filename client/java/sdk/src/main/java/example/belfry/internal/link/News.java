package example.belfry.internal.link;

import belfry.v1.ExecutorMessage;
import belfry.v1.Extension;
import belfry.v1.Extensions;
import belfry.v1.Output;
import belfry.v1.OutputRequest;
import belfry.v1.Outputs;
import belfry.v1.Progress;
import belfry.v1.ProgressNote;
import example.belfry.internal.Nanos;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;

/** Gathers the notes, extensions and output of running code into one message of each kind. */
final class News {
  private final Progress.Builder notes = Progress.newBuilder();
  private final Extensions.Builder extensions = Extensions.newBuilder();
  private final Outputs.Builder outputs = Outputs.newBuilder();
  private final boolean takesExtensions;
  private int outputBytes;

  News(boolean takesExtensions) {
    this.takesExtensions = takesExtensions;
  }

  /** Takes the news of a running entry. News that find no room stay for the next time. */
  void gather(Entry entry) {
    String note = entry.attempt.note();
    if (!note.equals(entry.toldNote) && notes.getNotesCount() < Outbox.ITEMS_MAX) {
      entry.toldNote = note;
      notes.addNotes(
          ProgressNote.newBuilder()
              .setRunId(entry.runId())
              .setFencingToken(entry.token)
              .setText(note));
    }
    OptionalLong deadline = entry.attempt.extendedTo();
    if (takesExtensions
        && !deadline.equals(entry.toldDeadline)
        && extensions.getExtensionsCount() < Outbox.ITEMS_MAX) {
      entry.toldDeadline = deadline;
      extensions.addExtensions(
          Extension.newBuilder()
              .setRunId(entry.runId())
              .setFencingToken(entry.token)
              .setForMs(Nanos.millisUntil(deadline.orElseThrow())));
    }
    if (!entry.readers.isEmpty()) {
      entry.readers.removeIf(request -> answer(entry, request));
    }
  }

  List<ExecutorMessage> messages() {
    List<ExecutorMessage> messages = new ArrayList<>();
    if (extensions.getExtensionsCount() > 0) {
      messages.add(ExecutorMessage.newBuilder().setExtensions(extensions).build());
    }
    if (notes.getNotesCount() > 0) {
      messages.add(ExecutorMessage.newBuilder().setProgress(notes).build());
    }
    if (outputs.getOutputsCount() > 0) {
      messages.add(ExecutorMessage.newBuilder().setOutputs(outputs).build());
    }
    return messages;
  }

  /** Returns false if the request must wait (OUTPUT-1). */
  private boolean answer(Entry entry, OutputRequest request) {
    if (outputBytes >= Outbox.BYTES_MAX || outputs.getOutputsCount() >= Outbox.ITEMS_MAX) {
      return false;
    }
    Output.Builder output = entry.attempt.output().from(request.getPosition());
    if (output.getData().isEmpty()
        && output.getPosition() == request.getPosition()
        && !request.getAtOnce()) {
      return false;
    }
    outputBytes += output.getData().size();
    outputs.addOutputs(output.setRequestId(request.getId()));
    return true;
  }
}
