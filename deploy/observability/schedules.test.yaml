# promtool test rules schedules.test.yaml
rule_files: [schedules.yaml]
evaluation_interval: 5m
tests:
  - name: a backup is too old after its last success or its creation, whatever a node that lags says
    interval: 5m
    input_series:
      - {series: 'belfry_schedule_created_timestamp_seconds{job="belfry", instance="a", schedule_namespace="new", schedule="backup"}', values: "0x360"}
      - {series: 'belfry_schedule_created_timestamp_seconds{job="belfry", instance="a", schedule_namespace="shop", schedule="backup"}', values: "0x360"}
      - {series: 'belfry_schedule_last_success_timestamp_seconds{job="belfry", instance="a", schedule_namespace="shop", schedule="backup"}', values: "60x23 7200x336"}
      - {series: 'belfry_schedule_last_success_timestamp_seconds{job="belfry", instance="b", schedule_namespace="shop", schedule="backup"}', values: "60x360"}
    alert_rule_test:
      - {alertname: BackupTooOld, eval_time: 25h, exp_alerts: []}
      - alertname: BackupTooOld
        eval_time: 27h
        exp_alerts:
          - &new
            exp_labels: {job: belfry, schedule_namespace: new, schedule: backup, severity: critical}
            exp_annotations: {summary: "new/backup has not succeeded for 26 hours."}
      - alertname: BackupTooOld
        eval_time: 29h
        exp_alerts:
          - *new
          - exp_labels: {job: belfry, schedule_namespace: shop, schedule: backup, severity: critical}
            exp_annotations: {summary: "shop/backup has not succeeded for 26 hours."}

  - name: a failure raises an alert until the next success, also that of the first run
    interval: 5m
    input_series:
      - {series: 'belfry_schedule_created_timestamp_seconds{job="belfry", instance="a", schedule_namespace="shop", schedule="report"}', values: "0x6"}
      - {series: 'belfry_schedule_last_failure_timestamp_seconds{job="belfry", instance="a", schedule_namespace="shop", schedule="report"}', values: "_ 290x3 1490 1490"}
      - {series: 'belfry_schedule_last_success_timestamp_seconds{job="belfry", instance="a", schedule_namespace="shop", schedule="report"}', values: "_ _ _ 890x3"}
    alert_rule_test:
      - {alertname: LastRunFailed, eval_time: 0m, exp_alerts: []}
      - alertname: LastRunFailed
        eval_time: 5m
        exp_alerts: &failed
          - exp_labels: {job: belfry, schedule_namespace: shop, schedule: report, severity: warning}
            exp_annotations: {summary: "The last run failed: `belfry why report -N shop` says why."}
      - {alertname: LastRunFailed, eval_time: 15m, exp_alerts: []}
      - {alertname: LastRunFailed, eval_time: 25m, exp_alerts: *failed}

  - name: schedules beyond the limit raise an alert
    interval: 5m
    input_series:
      - {series: 'belfry_schedules_omitted{job="belfry", instance="a"}', values: "0 3"}
    alert_rule_test:
      - {alertname: SchedulesOmitted, eval_time: 0m, exp_alerts: []}
      - alertname: SchedulesOmitted
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: belfry, severity: warning}
            exp_annotations: {summary: "3 selected schedules have no metrics: raise metrics.schedules_max, or select fewer."}
