# The history of one period in an archive, for jq. See docs/history.md.
#
#   gzip -cdf history/*/*.jsonl* | jq -nr -f period.jq --arg schedule namespaces/NS/schedules/NAME --arg at YYYY-MM-DDTHH:MM:SS
#
# The due time is in UTC. The query lists:
# - each run that covers the due time, with its last known result. That includes a repair, and a later run into which it was merged;
# - each change that concerned that work, and the schedule's other changes of that month;
# - each gap since the due time, because a gap may hide the run or a later repair.
#
# Under `--owes latest`, a later success also ends the need for a repair. Such a run covers another period, so it is not listed.
# Work that was done manually is a SUCCEEDED run without `begin_time`. The failed run keeps its record.
# A run has the name that its schedule had at the export. `run.schedule_uid` outlasts a rename.
def covers($from; $to): $to[:19] == $at or (($from // $to)[:19] < $at and $at < $to[:19]);
[inputs | select(.gap.end_time >= $at or any(.schedules[]; . == $schedule))] as $all
| ($all | map(select(.run and covers(.run.window_start_time; .run.nominal_time)))
        | group_by(.run.name) | map(group_by(.provisional == true)[0] | group_by(.run.begin_time)[] | max_by(.sequence))) as $runs
| [($runs[] | [.time, if .run.state == "SUCCEEDED" and .run.begin_time == null then "WORKED BY HAND" else .run.state end,
     (.run.name | sub(".*/schedules/"; "")), .run.resolution.reason]),
   ($all[] | select(.change) | select(
       if .change.work[0] then any(.change.work[] | select(.schedule + "@" | startswith($schedule + "@"));
         any(.periods[]; covers(.start_time; .end_time)) or any(.runs[]; .nominal_time == $runs[].run.nominal_time))
       else .time[:7] == $at[:7] end)
     | [.time, .change.method, .change.person // .change.caller, .change.reason]),
   ($all[] | select(.gap) | [.gap.start_time, "GAP", .gap.cause, "until " + .gap.end_time[:19]])]
| map(.[0] |= rtrimstr("Z")) | unique[] | @tsv
