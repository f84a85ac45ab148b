package example.belfry;

import belfry.v1.Cron;
import belfry.v1.DeclaredSchedule;
import belfry.v1.Rule;
import belfry.v1.Schedule;
import belfry.v1.Timing;
import belfry.v1.UpdateScheduleRequest;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.FieldMask;
import com.google.protobuf.Message;
import java.time.ZoneId;
import java.util.List;
import java.util.SortedSet;
import java.util.TreeSet;

/** A schedule as the program gave it, and the requests that carry it to the cluster. */
record Definition(ScheduleSpec spec, Target target) {
  private static final List<String> REPLACED_PATHS =
      List.of(
          "target",
          "timing.include",
          "timing.exclude",
          "timing.time_zone",
          "timing.start_time",
          "timing.end_time");

  DeclaredSchedule declared(String name, ZoneId zone, String pool) {
    if (spec.isAgain) {
      throw new IllegalArgumentException(name + ": again() is only for reminders");
    }
    Schedule.Builder schedule = schedule(name, zone);
    if (schedule.getPool().isEmpty()) {
      schedule.setPool(pool);
    }
    return DeclaredSchedule.newBuilder()
        .setScheduleId(name)
        .setSchedule(schedule)
        .setFormerly(spec.formerName)
        .setByHand(spec.isByHand)
        .build();
  }

  /**
   * Names the target, all rules, and of the other fields those that the program sets. So a rule
   * that is deleted from the program ends, and a setting that a person added stays.
   */
  UpdateScheduleRequest.Builder update(String resource, ZoneId zone) {
    if (!spec.formerName.isEmpty()) {
      throw new IllegalArgumentException(resource + ": formerly() is only for declared schedules");
    }
    Schedule.Builder schedule = schedule(resource, zone).clearName();
    if (spec.isByHand) {
      schedule
          .getTimingBuilder()
          .addInclude(Rule.newBuilder().setCron(Cron.newBuilder().setExpression("@by-hand")));
    }
    SortedSet<String> paths = new TreeSet<>(REPLACED_PATHS);
    addPaths("", schedule.build(), paths);
    // With both named, the node sees a change from one to the other, and says how to make it.
    if (schedule.getEach().getItemsCount() > 0 || schedule.getEach().getExecutors()) {
      paths.addAll(List.of("each.items", "each.executors"));
    }
    return UpdateScheduleRequest.newBuilder()
        .setSchedule(schedule.setName(resource))
        .setUpdateMask(FieldMask.newBuilder().addAllPaths(paths))
        .setAllowMissing(true)
        .setAgain(spec.isAgain);
  }

  private Schedule.Builder schedule(String name, ZoneId zone) {
    Schedule.Builder schedule = spec.schedule.toBuilder();
    if (!schedule.hasTarget()) {
      schedule.getTargetBuilder().setHandler(target.message());
    }
    Timing.Builder timing = schedule.getTimingBuilder();
    if (spec.isByHand && timing.getIncludeCount() > 0) {
      throw new IllegalArgumentException(name + ": byHand() cannot be combined with a rule");
    }
    if (timing.getTimeZone().isEmpty()
        && !timing.getIncludeList().stream().allMatch(Rule::hasAtTime)) {
      timing.setTimeZone(Zones.nameOf(zone));
    }
    return schedule;
  }

  /** Names the fields that are set, as exactly as a mask can. */
  private static void addPaths(String prefix, Message message, SortedSet<String> paths) {
    message
        .getAllFields()
        .forEach((field, value) -> {
          if (value instanceof Message inner && !isOneValue(field)) {
            addPaths(prefix + field.getName() + ".", inner, paths);
          } else {
            paths.add(prefix + field.getName());
          }
        });
  }

  /** Returns true for a duration, a time or a choice. A mask cannot name their parts. */
  private static boolean isOneValue(FieldDescriptor field) {
    return !field.getMessageType().getFile().getPackage().equals("belfry.v1")
        || !field.getMessageType().getOneofs().isEmpty();
  }
}
