package example.belfry;

import belfry.v1.CompletionAction;
import belfry.v1.DeleteScheduleRequest;
import belfry.v1.Rule;
import belfry.v1.Schedule;
import belfry.v1.ScheduleServiceGrpc;
import belfry.v1.TriggerScheduleRequest;
import belfry.v1.UpdateScheduleRequest;
import com.google.protobuf.Timestamp;
import example.belfry.internal.Log;
import example.belfry.internal.Owners;
import example.belfry.internal.calls.Caller;
import example.belfry.internal.calls.ClusterChannel;
import io.grpc.Channel;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Map;
import java.util.Set;

/** The client of a real cluster. */
final class ClusterClient implements BelfryClient {
  private final String namespace;
  private final ZoneId zone;
  private final Caller caller;
  private final Channel channel;

  ClusterClient(Builder builder, Duration callTimeout) {
    namespace = builder.ownNamespace();
    zone = builder.ownZone();
    caller = new Caller(builder.cluster(), callTimeout);
    channel = new ClusterChannel(caller);
  }

  @Override
  public void remind(String key, Instant at, Target target, ScheduleSpec settings) {
    if (settings.schedule.getTiming().getIncludeCount() > 0) {
      throw new IllegalArgumentException(
          "the settings of a reminder take no rule: begin with ScheduleSpec.defaults()");
    }
    Timestamp.Builder time =
        Timestamp.newBuilder().setSeconds(at.getEpochSecond()).setNanos(at.getNano());
    ScheduleSpec once =
        settings.customize(schedule -> {
          schedule.getTimingBuilder().addInclude(Rule.newBuilder().setAtTime(time));
          if (schedule.getCompletionAction() == CompletionAction.COMPLETION_ACTION_UNSPECIFIED) {
            schedule.setCompletionAction(CompletionAction.COMPLETION_ACTION_DELETE);
          }
        });
    Schedule stored =
        update(new Definition(once, target).update(resource(key), zone).setAllowPast(true));
    for (String warning : stored.getStatus().getWarningsList()) {
      Log.write(Level.WARNING, "reminder " + key + ": " + warning, null);
    }
  }

  @Override
  public Schedule ensure(String name, ScheduleSpec spec, Target target) {
    return update(new Definition(spec, target).update(resource(name), zone));
  }

  @Override
  public void forget(String name) {
    caller.call(
        ScheduleServiceGrpc.getDeleteScheduleMethod(),
        DeleteScheduleRequest.newBuilder().setName(resource(name)).setAllowMissing(true).build());
  }

  @Override
  public belfry.v1.Run trigger(
      String name, Map<String, String> params, Set<TriggerOption> options) {
    return caller.call(
        ScheduleServiceGrpc.getTriggerScheduleMethod(),
        TriggerScheduleRequest.newBuilder()
            .setName(resource(name))
            .putAllParams(params)
            .setExtra(options.contains(TriggerOption.EXTRA))
            .setIgnoreFreeze(options.contains(TriggerOption.IGNORE_FREEZE))
            .build());
  }

  @Override
  public String namespace() {
    return namespace;
  }

  @Override
  public Channel channel() {
    return channel;
  }

  @Override
  public void close() {
    caller.close();
  }

  private Schedule update(UpdateScheduleRequest.Builder request) {
    request.setCallerOwner(Owners.only(namespace));
    return caller.call(ScheduleServiceGrpc.getUpdateScheduleMethod(), request.build());
  }

  /** Lets no name lead into another namespace, because names can come from data. */
  private String resource(String name) {
    if (name.isEmpty() || name.contains("/")) {
      throw new IllegalArgumentException(
          "\"" + name + "\": give the name of a schedule, without a slash");
    }
    return "namespaces/" + namespace + "/schedules/" + name;
  }
}
