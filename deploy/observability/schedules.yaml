# Examples of alerts about single schedules, for `rule_files` of Prometheus. Copy them, and put in your names and times.
# They need metrics.schedule_selector: see docs/monitoring.md. Every node has the lines, so each rule takes the newest time.
groups:
  - name: belfry-single-schedules
    rules:
      # For a CronJob: time() - kube_cronjob_status_last_successful_time{cronjob="backup"} > 26 * 3600
      # A schedule that has never succeeded counts from its creation. Each item is judged by itself.
      - alert: BackupTooOld
        expr: |
          time() - (
            max by (job, namespace, schedule_namespace, schedule) (belfry_schedule_last_success_timestamp_seconds{schedule=~"backup(@.+)?"})
            or max by (job, namespace, schedule_namespace, schedule) (belfry_schedule_created_timestamp_seconds{schedule=~"backup(@.+)?"})
          ) > 26 * 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.schedule_namespace }}/{{ $labels.schedule }} has not succeeded for 26 hours."
      # For a CronJob: kube_job_failed{condition="true"} > 0
      # It ends with the next success.
      - alert: LastRunFailed
        expr: |
          max by (job, namespace, schedule_namespace, schedule) (belfry_schedule_last_failure_timestamp_seconds)
          > (
            max by (job, namespace, schedule_namespace, schedule) (belfry_schedule_last_success_timestamp_seconds)
            or max by (job, namespace, schedule_namespace, schedule) (belfry_schedule_created_timestamp_seconds)
          )
        labels: {severity: warning}
        annotations:
          summary: "The last run failed: `belfry why {{ $labels.schedule }} -N {{ $labels.schedule_namespace }}` says why."
      # The rules above cannot fire for a schedule that has no lines.
      - alert: SchedulesOmitted
        expr: max by (job, namespace) (belfry_schedules_omitted) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} selected schedules have no metrics: raise metrics.schedules_max, or select fewer."
