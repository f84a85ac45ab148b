apiVersion: v2
name: belfry
description: Distributed cron for jobs that must not run twice and must not be forgotten
type: application
version: 0.5.0
appVersion: 0.5.0
# The first release in which ReadWriteOncePod is stable.
kubeVersion: ">=1.29.0-0"
