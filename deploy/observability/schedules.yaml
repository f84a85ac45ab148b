# Examples of alerts about single schedules, for `rule_files` of Prometheus. Copy them, and put in your names and times.
# They need metrics.schedule_selector: see docs/monitoring.md. Every node has the lines, so each rule takes the newest time.
#
# An adopted CronJob is suspended, which breaks alerts that are based on kube-state-metrics.
# Set the chart's metrics.schedules.selector=belfry/cronjob, and replace the metrics:
#
#   kube_cronjob_status_last_successful_time      belfry_schedule_last_success_timestamp_seconds
#   kube_job_failed                               belfry_schedule_last_failure_timestamp_seconds
#   kube_job_status_completion_time minus start   belfry_schedule_last_duration_seconds
#   kube_job_status_start_time                    belfry_schedule_running_since_timestamp_seconds
#   kube_cronjob_status_last_schedule_time        belfry_schedule_last_scheduled_timestamp_seconds
#   kube_cronjob_next_schedule_time               belfry_schedule_next_scheduled_timestamp_seconds
#   kube_cronjob_spec_suspend                     belfry_schedule_paused
#   kube_cronjob_status_active                    belfry_schedule_running
#   kube_cronjob_created                          belfry_schedule_created_timestamp_seconds
#
# The next due time advances even if nothing starts, so detect late runs with BelfryOverdue of alerts.yaml.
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
