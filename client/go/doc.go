// Package belfry runs the cron jobs of a Go service on a Belfry cluster. Each run starts in one of the service's
// processes, and a run that is due during a deploy starts late.
//
// A [Cron] declares the schedules of the service and runs their handlers. A [Client] sets reminders, keeps schedules for
// customers and triggers runs. The package belfrytest tries handlers without a cluster.
//
// Both read BELFRY_ENDPOINT, BELFRY_NAMESPACE, BELFRY_TOKEN, BELFRY_TOKEN_FILE and BELFRY_CA, unless an option says
// otherwise. The guide is docs/go.md in Belfry's repository.
package belfry

//go:generate go -C dev/generate run .
