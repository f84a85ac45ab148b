# Alerts of a Belfry cluster, for `rule_files` of Prometheus. The chart puts them into a PrometheusRule.
#
# docs/runbooks.md has a chapter for each: what it means and what to do. `critical` wakes a person, `warning` waits for the morning.
# Clusters are told apart by the label `job`, which begins with "belfry", and on Kubernetes by the namespace of their pods.
groups:
  - name: belfry-schedules
    rules:
      - alert: BelfryNothingFires
        # The leader's own view. Without a leader BelfryNoLeader says so, and a follower may lag.
        expr: |
          max by (job, namespace) (
            belfry_ledger_behind_seconds and on (job, namespace, instance) belfry_raft_is_leader == 1
          ) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A node leads, and instants have had no run for {{ $value | humanizeDuration }}."
          runbook: docs/runbooks.md#belfrynothingfires
      - alert: BelfryOverdue
        expr: max by (job, namespace, schedule_namespace) (belfry_schedules_overdue) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} schedules should have begun a run. `belfry report -N {{ $labels.schedule_namespace }}` says which, and why."
          runbook: docs/runbooks.md#belfryoverdue
      - alert: BelfrySuccessMissed
        expr: max by (job, namespace, schedule_namespace) (belfry_schedules_success_missed) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules have not succeeded for too long. `belfry report -N {{ $labels.schedule_namespace }}` says which."
          runbook: docs/runbooks.md#belfrysuccessmissed
      - alert: BelfryOwing
        # The next run often makes up for the owed period of a frequent schedule.
        expr: max by (job, namespace, schedule_namespace) (belfry_schedules_owing) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules have work that was not done. `belfry report -N {{ $labels.schedule_namespace }}` says which, and what to do."
          runbook: docs/runbooks.md#belfryowing
      - alert: BelfrySlow
        expr: max by (job, namespace, schedule_namespace) (belfry_schedules_slow) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules have a run that takes longer than expected. `belfry report -N {{ $labels.schedule_namespace }}` says which."
          runbook: docs/runbooks.md#belfryslow
      - alert: BelfryAheadOfTheClock
        expr: max by (job, namespace, schedule_namespace) (belfry_schedules_ahead) > 0
        labels: {severity: warning}
        annotations:
          summary: "A clock was ahead, and {{ $value }} schedules wait for that time. `belfry report -N {{ $labels.schedule_namespace }}` says which."
          runbook: docs/runbooks.md#belfryaheadoftheclock
      - alert: BelfryUnknown
        # No increase(): a run stays UNKNOWN until a person settles it.
        expr: max by (job, namespace) (belfry_runs{state="UNKNOWN"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs may or may not have run. `belfry run list --state unknown -N -` lists them."
          runbook: docs/runbooks.md#belfryunknown
      - alert: BelfryBadEnds
        expr: |
          sum by (job, namespace, schedule_namespace) (increase(belfry_namespace_runs_ended_total{state!="SUCCEEDED"}[30m])) > 10
          and
          sum by (job, namespace, schedule_namespace) (increase(belfry_namespace_runs_ended_total{state!="SUCCEEDED"}[30m]))
            > 0.25 * sum by (job, namespace, schedule_namespace) (increase(belfry_namespace_runs_ended_total[30m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} runs of {{ $labels.schedule_namespace }} did not succeed within half an hour, more than a quarter of all."
          runbook: docs/runbooks.md#belfrybadends
      - alert: BelfryRunsBeginLate
        expr: histogram_quantile(0.9, sum by (job, namespace, le) (rate(belfry_run_lateness_seconds_bucket[10m]))) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One run in ten begins {{ $value | humanizeDuration }} late or later."
          runbook: docs/runbooks.md#belfryrunsbeginlate

  - name: belfry-executors
    rules:
      - alert: BelfryNoExecutors
        # Any pool for which a run waits: there is no list of pools to keep.
        expr: |
          max by (job, namespace, pool) (belfry_oldest_waiting_seconds) > 60
          unless on (job, namespace, pool) sum by (job, namespace, pool) (belfry_executors) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A run has waited for {{ $value | humanizeDuration }}, and its pool {{ $labels.pool }} has no executor."
          runbook: docs/runbooks.md#belfrynoexecutors
      - alert: BelfryRunsWait
        expr: |
          max by (job, namespace, pool) (belfry_oldest_waiting_seconds) > 300
          and on (job, namespace, pool) sum by (job, namespace, pool) (belfry_executors) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A run of the pool {{ $labels.pool }} has waited for {{ $value | humanizeDuration }}, though the pool has executors."
          runbook: docs/runbooks.md#belfryrunswait
      - alert: BelfryNoFreeSlots
        expr: |
          sum by (job, namespace, pool) (belfry_executor_credits) == 0
          and on (job, namespace, pool) max by (job, namespace, pool) (belfry_oldest_waiting_seconds) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The executors of the pool {{ $labels.pool }} are full, and runs wait: add executors or slots."
          runbook: docs/runbooks.md#belfrynofreeslots
      - alert: BelfryExecutorCutOff
        expr: belfry_executor_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The executor {{ $labels.instance }} has had no connection to a leader for 5 minutes."
          runbook: docs/runbooks.md#belfryexecutorcutoff
      - alert: BelfryOutputMissing
        expr: increase(belfry_executor_log_missing_bytes_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not keep {{ $value | humanize1024 }}B of the outputs of runs."
          runbook: docs/runbooks.md#belfryoutputmissing

  - name: belfry-cluster
    rules:
      - alert: BelfryTargetsGone
        # A cluster that vanishes beside others is remembered for a day. The alert lasts for as long as there is none at all.
        expr: |
          (group by (job, namespace) (max_over_time(up{job=~"belfry.*"}[1d])) unless on (job, namespace) up{job=~"belfry.*"})
          or on () absent(up{job=~"belfry.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no node of this cluster to scrape, so no other alert can fire."
          runbook: docs/runbooks.md#belfrytargetsgone
      - alert: BelfryNoMajority
        # Says so when no node is left to say that there is no leader.
        expr: |
          sum by (job, namespace) (up{job=~"belfry.*"}) < (count by (job, namespace) (up{job=~"belfry.*"}) + 1) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nothing fires: {{ $value }} nodes answer, which is not a majority."
          runbook: docs/runbooks.md#belfrynomajority
      - alert: BelfryNoLeader
        expr: max by (job, namespace) (belfry_raft_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Nothing fires: the nodes that answer know no leader."
          runbook: docs/runbooks.md#belfrynoleader
      - alert: BelfryNodeAway
        expr: up{job=~"belfry.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer. In a cluster of three, nothing fires if another node fails."
          runbook: docs/runbooks.md#belfrynodeaway
      - alert: BelfryLeadershipMoves
        expr: max by (job, namespace) (changes(belfry_raft_term[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Leadership moved {{ $value }} times within an hour: a bad network or a busy machine."
          runbook: docs/runbooks.md#belfryleadershipmoves
      - alert: BelfryClockOut
        expr: abs(belfry_clock_ahead_seconds) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is out by {{ $value | humanizeDuration }}. At 0.5 s that node cannot lead."
          runbook: docs/runbooks.md#belfryclockout
      - alert: BelfrySlowDisk
        expr: histogram_quantile(0.99, rate(belfry_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One sync in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}. Runs are late if most nodes are as slow."
          runbook: docs/runbooks.md#belfryslowdisk
      - alert: BelfryFollowerBehind
        expr: |
          max by (job, namespace) (belfry_raft_committed_index) - on (job, namespace) group_right belfry_raft_applied_index > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} entries, so it cannot help in a failure."
          runbook: docs/runbooks.md#belfryfollowerbehind
      - alert: BelfryDiskNearlyFull
        expr: belfry_data_free_bytes / belfry_data_size_bytes < 0.1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left, and stops when it is full."
          runbook: docs/runbooks.md#belfrydisknearlyfull
      - alert: BelfryLedgerFull
        expr: sum by (job, namespace, instance) (belfry_runs) / on (job, namespace, instance) belfry_rows_max > 0.95
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The ledger of {{ $labels.instance }} is full: it drops rows before their retention ends."
          runbook: docs/runbooks.md#belfryledgerfull
      - alert: BelfryChannelFailing
        # The range bridges a change of the leader.
        expr: max by (job, namespace, schedule_namespace) (max_over_time(belfry_attention{cause="CHANNEL_FAILING"}[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} channels cannot deliver their messages. `belfry channel list -N {{ $labels.schedule_namespace }}` says which."
          runbook: docs/runbooks.md#belfrychannelfailing
      - alert: BelfryEventsLost
        expr: sum by (job, namespace) (increase(belfry_messages_dropped_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} messages of channels were dropped. `belfry report` shows what they would have reported."
          runbook: docs/runbooks.md#belfryeventslost

  # The leader judges these causes, so the rules have no thresholds. Each range bridges a change of the leader.
  - name: belfry-recovery
    rules:
      - alert: BelfryWentBack
        expr: max by (job, namespace) (max_over_time(belfry_attention{cause="WENT_BACK"}[3m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The cluster's data is an older copy, and later changes are lost. `belfry cluster status` says what to do."
          runbook: docs/runbooks.md#belfrywentback
      - alert: BelfryClusterPaused
        expr: max by (job, namespace) (max_over_time(belfry_attention{cause="CLUSTER_PAUSED"}[3m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "No run starts: the cluster was restored, and waits for `belfry cluster resume`."
          runbook: docs/runbooks.md#belfryclusterpaused
      - alert: BelfryHandOverOpen
        expr: max by (job, namespace, schedule_namespace) (max_over_time(belfry_attention{cause="OPEN_HAND_OVER"}[3m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "A move from cron or back has stopped halfway, or its host is not safe. `belfry report` has the steps."
          runbook: docs/runbooks.md#belfryhandoveropen
      - alert: BelfryBackupsStopped
        expr: max by (job, namespace) (max_over_time(belfry_attention{cause="BACKUPS_STOPPED"}[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The last snapshot is too old. `belfry cluster status` shows its time."
          runbook: docs/runbooks.md#belfrybackupsstopped
      - alert: BelfryCertificateExpiring
        expr: max by (job, namespace) (max_over_time(belfry_attention{cause="CERTIFICATE_EXPIRING", urgent="false"}[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The certificates of {{ $value }} nodes expire soon. `belfry cluster status` says which."
          runbook: docs/runbooks.md#belfrycertificateexpiring
      - alert: BelfryCertificateExpiring
        expr: max by (job, namespace) (max_over_time(belfry_attention{cause="CERTIFICATE_EXPIRING", urgent="true"}[3m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The certificates of {{ $value }} nodes have expired. `belfry cluster status` says which."
          runbook: docs/runbooks.md#belfrycertificateexpiring
