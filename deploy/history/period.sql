-- The history of one period in an archive, for DuckDB. See docs/history.md.
--
-- Edit the schedule, the due time and the archive's path below. Then run `duckdb < period.sql`.
--
-- The due time is in UTC. The query lists:
-- - each run that covers the due time, with its last known result. That includes a repair, and a later run into which it was merged;
-- - each change that concerned that work, and the schedule's other changes of that month;
-- - each gap since the due time, because a gap may hide the run or a later repair.
--
-- Under `--owes latest`, a later success also ends the need for a repair. Such a run covers another period, so it is not listed.
-- Work that was done manually is a SUCCEEDED run without `begin_time`. The failed run keeps its record.
-- A run has the name that its schedule had at the export. `run.schedule_uid` outlasts a rename.
CREATE MACRO schedule() AS 'namespaces/billing/schedules/payout';
CREATE MACRO instant() AS TIMESTAMP '2026-03-25T06:00:00';
CREATE MACRO covers(since, until) AS until = instant() OR (since < instant() AND instant() < until);

WITH records AS (
  FROM read_ndjson('history/*/*.jsonl*', columns = {
    sequence: 'UBIGINT', time: 'TIMESTAMP', schedules: 'TEXT[]', provisional: 'BOOLEAN',
    run: 'STRUCT(name TEXT, state TEXT, window_start_time TIMESTAMP, nominal_time TIMESTAMP, begin_time TIMESTAMP,
      resolution STRUCT(reason TEXT))',
    change: 'STRUCT(method TEXT, caller TEXT, person TEXT, reason TEXT, work STRUCT(schedule TEXT,
      periods STRUCT(start_time TIMESTAMP, end_time TIMESTAMP)[], runs STRUCT(nominal_time TIMESTAMP)[])[])',
    gap: 'STRUCT(cause TEXT, start_time TIMESTAMP, end_time TIMESTAMP)'})
  WHERE schedule() IN schedules OR gap.end_time >= instant()
), runs AS (
  FROM records WHERE covers(run.window_start_time, run.nominal_time)
  QUALIFY rank() OVER (PARTITION BY run.name ORDER BY provisional IS TRUE) = 1
    AND row_number() OVER (PARTITION BY run.name, run.begin_time ORDER BY provisional IS TRUE, sequence DESC) = 1
), changes AS (
  FROM records WHERE change IS NOT NULL AND CASE WHEN len(change.work) > 0 THEN EXISTS (
    FROM unnest(change.work) AS t(work) WHERE starts_with(work.schedule || '@', schedule() || '@') AND (
      EXISTS (FROM unnest(work.periods) AS t(period) WHERE covers(period.start_time, period.end_time)) OR
      EXISTS (FROM unnest(work.runs) AS t(named), runs WHERE named.nominal_time = runs.run.nominal_time)))
  ELSE date_trunc('month', time) = date_trunc('month', instant()) END
)
SELECT time, if(run.state = 'SUCCEEDED' AND run.begin_time IS NULL, 'WORKED BY HAND', run.state) AS event,
  split_part(run.name, '/schedules/', 2) AS subject, run.resolution.reason AS note FROM runs
UNION SELECT time, change.method, coalesce(change.person, change.caller), change.reason FROM changes
UNION SELECT gap.start_time, 'GAP', gap.cause, strftime(gap.end_time, 'until %xT%X') FROM records WHERE gap IS NOT NULL
ORDER BY ALL;
