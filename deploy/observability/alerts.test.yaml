# promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: an overdue schedule is told once for all nodes, also where an operator renames our label namespace
    interval: 1m
    input_series:
      - {series: 'belfry_schedules_overdue{job="belfry", instance="a", namespace="prod", exported_namespace="billing", schedule_namespace="billing"}', values: "0 1x15"}
      - {series: 'belfry_schedules_overdue{job="belfry", instance="b", namespace="prod", exported_namespace="billing", schedule_namespace="billing"}', values: "0 0 1x14"}
    alert_rule_test:
      - {alertname: BelfryOverdue, eval_time: 5m, exp_alerts: []}
      - alertname: BelfryOverdue
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: belfry, namespace: prod, schedule_namespace: billing, severity: critical}
            exp_annotations:
              summary: "1 schedules should have begun a run. `belfry report -N billing` says which, and why."
              runbook: docs/runbooks.md#belfryoverdue

  - name: an owed period raises an alert only if it lasts
    interval: 1m
    input_series:
      - {series: 'belfry_schedules_owing{job="belfry", instance="a", schedule_namespace="billing"}', values: "2x40"}
      - {series: 'belfry_schedules_owing{job="belfry", instance="a", schedule_namespace="caches"}', values: "1x10 stale"}
    alert_rule_test:
      - {alertname: BelfryOwing, eval_time: 20m, exp_alerts: []}
      - alertname: BelfryOwing
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: belfry, schedule_namespace: billing, severity: warning}
            exp_annotations:
              summary: "2 schedules have work that was not done. `belfry report -N billing` says which, and what to do."
              runbook: docs/runbooks.md#belfryowing

  - name: the first UNKNOWN run is told until it is settled
    interval: 1m
    input_series:
      - {series: 'belfry_runs{job="belfry", instance="a", state="UNKNOWN"}', values: "0 0 1x20 0x9"}
      - {series: 'belfry_runs{job="belfry", instance="b", state="UNKNOWN"}', values: "0 0 1x20 0x9"}
    alert_rule_test:
      - {alertname: BelfryUnknown, eval_time: 1m, exp_alerts: []}
      - alertname: BelfryUnknown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: belfry, severity: warning}
            exp_annotations:
              summary: "1 runs may or may not have run. `belfry run list --state unknown -N -` lists them."
              runbook: docs/runbooks.md#belfryunknown
      - {alertname: BelfryUnknown, eval_time: 25m, exp_alerts: []}

  - name: a leader that fires nothing is told, and a follower that lags is not taken for it
    interval: 30s
    input_series:
      - {series: 'belfry_raft_is_leader{job="belfry", instance="a"}', values: "1x40"}
      - {series: 'belfry_raft_is_leader{job="belfry", instance="b"}', values: "0x40"}
      - {series: 'belfry_ledger_behind_seconds{job="belfry", instance="a"}', values: "0x9 0+30x30"}
      - {series: 'belfry_ledger_behind_seconds{job="belfry", instance="b"}', values: "0+30x40"}
    alert_rule_test:
      - {alertname: BelfryNothingFires, eval_time: 5m, exp_alerts: []}
      - alertname: BelfryNothingFires
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: belfry, severity: critical}
            exp_annotations:
              summary: "A node leads, and instants have had no run for 3m 0s."
              runbook: docs/runbooks.md#belfrynothingfires

  - name: runs wait, in a pool without executors and in a full one
    interval: 1m
    input_series:
      - {series: 'belfry_oldest_waiting_seconds{job="belfry", instance="a", pool="mainframe"}', values: "0+60x30"}
      - {series: 'belfry_oldest_waiting_seconds{job="belfry", instance="b", pool="mainframe"}', values: "0+60x30"}
      - {series: 'belfry_oldest_waiting_seconds{job="belfry", instance="a", pool="default"}', values: "0+60x30"}
      - {series: 'belfry_executors{job="belfry", instance="a", pool="default"}', values: "2x30"}
      - {series: 'belfry_executor_credits{job="belfry", instance="a", pool="default"}', values: "0x30"}
    alert_rule_test:
      - {alertname: BelfryNoExecutors, eval_time: 3m, exp_alerts: []}
      - alertname: BelfryNoExecutors
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: belfry, pool: mainframe, severity: critical}
            exp_annotations:
              summary: "A run has waited for 10m 0s, and its pool mainframe has no executor."
              runbook: docs/runbooks.md#belfrynoexecutors
      - alertname: BelfryRunsWait
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: belfry, pool: default, severity: warning}
            exp_annotations:
              summary: "A run of the pool default has waited for 12m 0s, though the pool has executors."
              runbook: docs/runbooks.md#belfryrunswait
      - alertname: BelfryNoFreeSlots
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: belfry, pool: default, severity: warning}
            exp_annotations:
              summary: "The executors of the pool default are full, and runs wait: add executors or slots."
              runbook: docs/runbooks.md#belfrynofreeslots

  - name: many runs of one namespace fail, and a few of another
    interval: 1m
    input_series:
      - {series: 'belfry_namespace_runs_ended_total{job="belfry", instance="a", schedule_namespace="billing", state="FAILED"}', values: "0+1x60"}
      - {series: 'belfry_namespace_runs_ended_total{job="belfry", instance="a", schedule_namespace="billing", state="SUCCEEDED"}', values: "0+1x60"}
      - {series: 'belfry_namespace_runs_ended_total{job="belfry", instance="a", schedule_namespace="shop", state="FAILED"}', values: "0+1x60"}
      - {series: 'belfry_namespace_runs_ended_total{job="belfry", instance="a", schedule_namespace="shop", state="SUCCEEDED"}', values: "0+99x60"}
    alert_rule_test:
      - alertname: BelfryBadEnds
        eval_time: 45m
        exp_alerts:
          - exp_labels: {job: belfry, schedule_namespace: billing, severity: warning}
            exp_annotations:
              summary: "30 runs of billing did not succeed within half an hour, more than a quarter of all."
              runbook: docs/runbooks.md#belfrybadends

  - name: two of three nodes are away, and no node is left to say that there is no leader
    interval: 30s
    input_series:
      - {series: 'up{job="belfry", instance="a"}', values: "1 0x20"}
      - {series: 'up{job="belfry", instance="b"}', values: "1 0x20"}
      - {series: 'up{job="belfry", instance="c"}', values: "1x21"}
      - {series: 'up{job="other", instance="x"}', values: "0x21"}
    alert_rule_test:
      - alertname: BelfryNoMajority
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: belfry, severity: critical}
            exp_annotations:
              summary: "Nothing fires: 1 nodes answer, which is not a majority."
              runbook: docs/runbooks.md#belfrynomajority
      - {alertname: BelfryNoLeader, eval_time: 3m, exp_alerts: []}

  - name: a rolling restart of three nodes wakes nobody
    interval: 15s
    input_series:
      - {series: 'up{job="belfry", instance="a"}', values: "1x3 0 0 1x40"}
      - {series: 'up{job="belfry", instance="b"}', values: "1x12 0 0 1x31"}
      - {series: 'up{job="belfry", instance="c"}', values: "1x21 0 0 1x22"}
      - {series: 'belfry_raft_has_leader{job="belfry", instance="a"}', values: "1x3 _ _ 0 1x39"}
      - {series: 'belfry_raft_has_leader{job="belfry", instance="b"}', values: "1x12 _ _ 0 1x30"}
      - {series: 'belfry_raft_has_leader{job="belfry", instance="c"}', values: "1x21 _ _ 0 1x21"}
      - {series: 'belfry_raft_term{job="belfry", instance="a"}', values: "7x3 _ _ 7x14 8x25"}
    alert_rule_test:
      - {alertname: BelfryNodeAway, eval_time: 4m, exp_alerts: []}
      - {alertname: BelfryNoMajority, eval_time: 4m, exp_alerts: []}
      - {alertname: BelfryNoLeader, eval_time: 4m, exp_alerts: []}
      - {alertname: BelfryLeadershipMoves, eval_time: 10m, exp_alerts: []}

  - name: a follower that has lost the others, and a ledger that is full
    interval: 1m
    input_series:
      - {series: 'belfry_raft_committed_index{job="belfry", instance="a"}', values: "5000+100x90"}
      - {series: 'belfry_raft_committed_index{job="belfry", instance="b"}', values: "3000x90"}
      - {series: 'belfry_raft_applied_index{job="belfry", instance="a"}', values: "5000+100x90"}
      - {series: 'belfry_raft_applied_index{job="belfry", instance="b"}', values: "3000x90"}
      - {series: 'belfry_runs{job="belfry", instance="a", state="SUCCEEDED"}', values: "900x90"}
      - {series: 'belfry_runs{job="belfry", instance="a", state="FAILED"}', values: "90x90"}
      - {series: 'belfry_rows_max{job="belfry", instance="a"}', values: "1000x90"}
    alert_rule_test:
      - alertname: BelfryFollowerBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: belfry, instance: b, severity: warning}
            exp_annotations:
              summary: "b lacks 2600 entries, so it cannot help in a failure."
              runbook: docs/runbooks.md#belfryfollowerbehind
      - alertname: BelfryLedgerFull
        eval_time: 80m
        exp_alerts:
          - exp_labels: {job: belfry, instance: a, severity: warning}
            exp_annotations:
              summary: "The ledger of a is full: it drops rows before their retention ends."
              runbook: docs/runbooks.md#belfryledgerfull

  - name: an executor that is cut off, and one whose disk takes no more outputs
    interval: 1m
    input_series:
      - {series: 'belfry_executor_connected{job="executor", instance="a"}', values: "1 1 0x20"}
      - {series: 'belfry_executor_connected{job="executor", instance="b"}', values: "1x4 0 0 1x15"}
      - {series: 'belfry_executor_log_missing_bytes_total{job="executor", instance="a"}', values: "0x20"}
      - {series: 'belfry_executor_log_missing_bytes_total{job="executor", instance="b"}', values: "0x10 2048x40"}
    alert_rule_test:
      - alertname: BelfryExecutorCutOff
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: executor, instance: a, severity: warning}
            exp_annotations:
              summary: "The executor a has had no connection to a leader for 5 minutes."
              runbook: docs/runbooks.md#belfryexecutorcutoff
      - {alertname: BelfryOutputMissing, eval_time: 10m, exp_alerts: []}
      - alertname: BelfryOutputMissing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: executor, instance: b, severity: warning}
            exp_annotations:
              summary: "b could not keep 2kiB of the outputs of runs."
              runbook: docs/runbooks.md#belfryoutputmissing
      - {alertname: BelfryOutputMissing, eval_time: 40m, exp_alerts: []}

  - name: a cluster whose targets vanish is told once, beside another cluster or alone, and a replaced pod is not
    interval: 1m
    input_series:
      - {series: 'up{job="belfry", namespace="prod", instance="a"}', values: "1x9 stale"}
      - {series: 'up{job="belfry", namespace="test", instance="b"}', values: "1x9 stale"}
      - {series: 'up{job="belfry", namespace="test", instance="c"}', values: "_x12 1x17 stale"}
    alert_rule_test:
      - {alertname: BelfryTargetsGone, eval_time: 14m, exp_alerts: []}
      - alertname: BelfryTargetsGone
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: belfry, namespace: prod, severity: critical}
            exp_annotations: &gone
              summary: "Prometheus has no node of this cluster to scrape, so no other alert can fire."
              runbook: docs/runbooks.md#belfrytargetsgone
      - alertname: BelfryTargetsGone
        eval_time: 40m
        exp_alerts:
          - {exp_labels: {job: belfry, namespace: prod, severity: critical}, exp_annotations: *gone}
          - {exp_labels: {job: belfry, namespace: test, severity: critical}, exp_annotations: *gone}

  - name: a cluster that was never scraped is told
    interval: 1m
    input_series:
      - {series: 'up{job="executor", instance="a"}', values: "1x9"}
    alert_rule_test:
      - {alertname: BelfryTargetsGone, eval_time: 6m, exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *gone}]}

  - name: a failing channel is told through a change of the leader, until it delivers
    interval: 1m
    input_series:
      - {series: 'belfry_attention{job="belfry", instance="a", cause="CHANNEL_FAILING", schedule_namespace="shop", urgent="false"}', values: "1x9 stale"}
      - {series: 'belfry_attention{job="belfry", instance="b", cause="CHANNEL_FAILING", schedule_namespace="shop", urgent="false"}', values: "_x11 1x4 stale"}
      - {series: 'belfry_attention{job="belfry", instance="b", cause="FAILING", schedule_namespace="shop", urgent="true"}', values: "_x11 3x20"}
    alert_rule_test:
      - {alertname: BelfryChannelFailing, eval_time: 4m, exp_alerts: []}
      - alertname: BelfryChannelFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: belfry, schedule_namespace: shop, severity: warning}
            exp_annotations:
              summary: "1 channels cannot deliver their messages. `belfry channel list -N shop` says which."
              runbook: docs/runbooks.md#belfrychannelfailing
      - {alertname: BelfryChannelFailing, eval_time: 20m, exp_alerts: []}

  - name: dropped messages raise an alert for a quarter of an hour
    interval: 1m
    input_series:
      - {series: 'belfry_messages_dropped_total{job="belfry", instance="a"}', values: "0x20 14x30"}
    alert_rule_test:
      - {alertname: BelfryEventsLost, eval_time: 20m, exp_alerts: []}
      - alertname: BelfryEventsLost
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: belfry, severity: warning}
            exp_annotations:
              summary: "14 messages of channels were dropped. `belfry report` shows what they would have reported."
              runbook: docs/runbooks.md#belfryeventslost
      - {alertname: BelfryEventsLost, eval_time: 40m, exp_alerts: []}

  - name: a set-back and a paused cluster each wake a person at once, until the cluster is resumed
    interval: 1m
    input_series:
      - {series: 'belfry_attention{job="belfry", instance="a", cause="WENT_BACK", schedule_namespace="", urgent="true"}', values: "_ 1x4 stale"}
      - {series: 'belfry_attention{job="belfry", instance="a", cause="CLUSTER_PAUSED", schedule_namespace="", urgent="true"}', values: "_x12 1x4 stale"}
      - {series: 'belfry_attention{job="belfry", instance="a", cause="OPEN_HAND_OVER", schedule_namespace="cron", urgent="true"}', values: "_ 1x4 stale"}
    alert_rule_test:
      - alertname: BelfryHandOverOpen
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: belfry, schedule_namespace: cron, severity: critical}
            exp_annotations:
              summary: "A move from cron or back has stopped halfway, or its host is not safe. `belfry report` has the steps."
              runbook: docs/runbooks.md#belfryhandoveropen
      - alertname: BelfryWentBack
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: belfry, severity: critical}
            exp_annotations:
              summary: "The cluster's data is an older copy, and later changes are lost. `belfry cluster status` says what to do."
              runbook: docs/runbooks.md#belfrywentback
      - {alertname: BelfryClusterPaused, eval_time: 1m, exp_alerts: []}
      - alertname: BelfryClusterPaused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: belfry, severity: critical}
            exp_annotations:
              summary: "No run starts: the cluster was restored, and waits for `belfry cluster resume`."
              runbook: docs/runbooks.md#belfryclusterpaused
      - {alertname: BelfryWentBack, eval_time: 12m, exp_alerts: []}
      - {alertname: BelfryClusterPaused, eval_time: 20m, exp_alerts: []}

  - name: stopped backups are reported through a change of the leader, until a snapshot is saved
    interval: 1m
    input_series:
      - {series: 'belfry_attention{job="belfry", instance="a", cause="LEVEL_HELD", schedule_namespace="", urgent="false"}', values: "1x9 stale"}
      - {series: 'belfry_attention{job="belfry", instance="a", cause="BACKUPS_STOPPED", schedule_namespace="", urgent="false"}', values: "_x5 1x4 stale"}
      - {series: 'belfry_attention{job="belfry", instance="b", cause="BACKUPS_STOPPED", schedule_namespace="", urgent="false"}', values: "_x11 1x4 stale"}
    alert_rule_test:
      - {alertname: BelfryBackupsStopped, eval_time: 4m, exp_alerts: []}
      - alertname: BelfryBackupsStopped
        eval_time: 10m30s
        exp_alerts:
          - exp_labels: {job: belfry, severity: warning}
            exp_annotations:
              summary: "The last snapshot is too old. `belfry cluster status` shows its time."
              runbook: docs/runbooks.md#belfrybackupsstopped
      - {alertname: BelfryBackupsStopped, eval_time: 20m, exp_alerts: []}

  - name: a certificate waits for the morning until it has expired
    interval: 1m
    input_series:
      - {series: 'belfry_attention{job="belfry", instance="a", cause="CERTIFICATE_EXPIRING", schedule_namespace="", urgent="false"}', values: "3x9 stale"}
      - {series: 'belfry_attention{job="belfry", instance="a", cause="CERTIFICATE_EXPIRING", schedule_namespace="", urgent="true"}', values: "_x10 3x9 stale"}
    alert_rule_test:
      - alertname: BelfryCertificateExpiring
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: belfry, severity: warning}
            exp_annotations:
              summary: "The certificates of 3 nodes expire soon. `belfry cluster status` says which."
              runbook: docs/runbooks.md#belfrycertificateexpiring
      - alertname: BelfryCertificateExpiring
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: belfry, severity: critical}
            exp_annotations:
              summary: "The certificates of 3 nodes have expired. `belfry cluster status` says which."
              runbook: docs/runbooks.md#belfrycertificateexpiring
      - {alertname: BelfryCertificateExpiring, eval_time: 25m, exp_alerts: []}
