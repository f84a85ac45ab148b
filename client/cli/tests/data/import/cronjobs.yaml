# A manifest by hand, then what `kubectl get cronjobs -A -o yaml` prints, then what is none.
apiVersion: batch/v1beta1
kind: CronJob
metadata:
  name: nightly-dump
spec:
  schedule: "30 2 * * ?"
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 10
  failedJobsHistoryLimit: 5
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 7200
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: dump
            image: registry.example.org/dump:3
            command: ["/bin/dump", "--full"]
            args: ["--to=$(BUCKET)"]
            workingDir: /work
            env:
            - name: BUCKET
              value: backups
            - name: TOKEN
              valueFrom:
                secretKeyRef: {name: dump, key: token}
            resources:
              requests: {cpu: 100m}
            volumeMounts:
            - {name: work, mountPath: /work}
          volumes:
          - name: work
            emptyDir: {}
---
apiVersion: v1
kind: List
metadata:
  resourceVersion: ""
items:
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: every-other-day
    namespace: reports
    creationTimestamp: "2026-01-05T10:00:00Z"
    labels:
      app.kubernetes.io/name: reports
    annotations:
      kubernetes.io/description: Numbers for the board
  spec:
    schedule: "0 3 */2 * TUE"
    concurrencyPolicy: Allow
    suspend: true
    successfulJobsHistoryLimit: 3
    failedJobsHistoryLimit: 1
    jobTemplate: &job
      metadata:
        creationTimestamp: null
      spec:
        backoffLimit: 0
        ttlSecondsAfterFinished: 100
        template:
          metadata:
            creationTimestamp: null
          spec:
            restartPolicy: Never
            dnsPolicy: ClusterFirst
            schedulerName: default-scheduler
            securityContext: {}
            terminationGracePeriodSeconds: 30
            containers:
            - name: report
              image: report:1
              imagePullPolicy: IfNotPresent
              command: [report]
              resources: {}
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: heartbeat
    namespace: ops
    creationTimestamp: "2026-01-05T10:00:07Z"
  spec:
    schedule: "@every 1h30m"
    concurrencyPolicy: Replace
    jobTemplate: *job
  status:
    lastScheduleTime: "2026-11-25T10:00:07Z"
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: tokyo
    namespace: ops
  spec:
    schedule: "CRON_TZ=Asia/Tokyo 0 6 * * 1-5"
    jobTemplate: *job
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: both-zones
    namespace: ops
  spec:
    schedule: "TZ=UTC 0 6 * * 1-5"
    timeZone: Asia/Tokyo
    jobTemplate: *job
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: last-day
    namespace: ops
  spec:
    schedule: "0 6 L * *"
    timeZone: Etc/UTC
    jobTemplate: *job
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: two-containers
    namespace: ops
  spec:
    schedule: "@daily"
    timeZone: Mars/Base
    jobTemplate: *job
- apiVersion: v1
  kind: Service
  metadata:
    name: not-a-cron-job
---
apiVersion: batch/v1
kind: CronJobList
items:
- metadata:
    name: sidecar
    namespace: ops
  spec:
    schedule: "@midnight"
    timeZone: America/New_York
    jobTemplate:
      spec:
        template:
          spec:
            restartPolicy: Never
            containers:
            - {name: one, image: one:1, command: [one]}
            - {name: two, image: two:1}
- metadata:
    name: half
    namespace: ops
  spec:
    schedule: 5
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: unrelated
