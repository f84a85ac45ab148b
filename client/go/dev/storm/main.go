// Storm is `belfry bench storm` with the executor of the Go SDK: many schedules are due at one instant, and their handler
// does nothing. It finds the cluster by BELFRY_ENDPOINT, works in a namespace and pool of its own, and deletes its schedules.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
)

const (
	// These are the slots and the patience of `belfry bench`.
	slots    = 4096
	patience = time.Minute
	// This is the contract's limit on a batch.
	batchMax = 1000
)

type storm struct {
	namespace string
	at        time.Time
	schedules belfryv1.ScheduleServiceClient
	// lags has the time from the instant to the start of each run. Only its first start sets it.
	lags    []time.Duration
	starts  []atomic.Int32
	started atomic.Int64
	// all is closed when each run has started.
	all chan struct{}
}

func main() {
	due := flag.Int("due", 1000, "schedules that are due at once")
	lead := flag.Duration("in", 20*time.Second, "time until the instant, in which the schedules are created")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := measure(ctx, *due, *lead); err != nil {
		log.Fatal(err)
	}
}

func measure(ctx context.Context, due int, lead time.Duration) (err error) {
	if due < 1 {
		return errors.New("-due must be at least 1")
	}
	client, err := belfry.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	s := &storm{
		namespace: fmt.Sprint("bench-go-", time.Now().UnixMilli()), at: time.Now().Add(lead).Truncate(time.Second),
		schedules: belfryv1.NewScheduleServiceClient(client),
		lags:      make([]time.Duration, due), starts: make([]atomic.Int32, due), all: make(chan struct{}),
	}
	defer func() { err = errors.Join(err, s.delete(context.WithoutCancel(ctx))) }()
	if err := s.create(ctx); err != nil {
		return err
	}
	if time.Until(s.at) < time.Second {
		return errors.New("the schedules were not there a second before their instant: raise -in")
	}

	warnings := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	c := belfry.NewCron("", belfry.WithNamespace(s.namespace), belfry.WithPool(s.namespace), belfry.WithSlots(slots), belfry.WithLogger(warnings))
	c.Register("noop", s.note)
	ctx, drain := context.WithDeadline(ctx, s.at.Add(patience))
	defer drain()
	go func() {
		select {
		case <-s.all:
			drain()
		case <-ctx.Done():
		}
	}()
	// Run returns when the cluster has acknowledged the end of every run.
	if err := c.Run(ctx); err != nil {
		return err
	}
	return s.report(time.Since(s.at))
}

func (s *storm) note(_ context.Context, run belfry.Run) error {
	number, err := strconv.Atoi(run.Schedule)
	if err == nil && s.starts[number].Add(1) == 1 {
		s.lags[number] = time.Since(s.at)
		if s.started.Add(1) == int64(len(s.starts)) {
			close(s.all)
		}
	}
	return err
}

func (s *storm) report(lastCompletion time.Duration) error {
	for number := range s.starts {
		if count := s.starts[number].Load(); count != 1 {
			return fmt.Errorf("the run of the schedule %d has started %d times", number, count)
		}
	}
	slices.Sort(s.lags)
	lag := func(percent int) time.Duration { return s.lags[(len(s.lags)-1)*percent/100].Round(time.Millisecond) }
	fmt.Printf("%d runs started once; lag p50 %v, p99 %v, max %v; last completion %v\n",
		len(s.lags), lag(50), lag(99), lag(100), lastCompletion.Round(time.Millisecond))
	return nil
}

func (s *storm) create(ctx context.Context) error {
	schedule := &belfryv1.Schedule{
		Timing: &belfryv1.Timing{Include: []*belfryv1.Rule{{Rule: &belfryv1.Rule_AtTime{AtTime: timestamppb.New(s.at)}}}},
		Target: &belfryv1.Target{Target: &belfryv1.Target_Handler{Handler: &belfryv1.HandlerTarget{Handler: "noop"}}},
		Pool:   s.namespace,
	}
	return s.inBatches(func(ids []string) (*belfryv1.BatchSchedulesResponse, error) {
		batch := &belfryv1.BatchCreateSchedulesRequest{}
		for _, id := range ids {
			request := &belfryv1.CreateScheduleRequest{Parent: "namespaces/" + s.namespace, ScheduleId: id, Schedule: schedule}
			batch.Requests = append(batch.Requests, request)
		}
		return s.schedules.BatchCreateSchedules(ctx, batch)
	})
}

func (s *storm) delete(ctx context.Context) error {
	return s.inBatches(func(ids []string) (*belfryv1.BatchSchedulesResponse, error) {
		batch := &belfryv1.BatchDeleteSchedulesRequest{}
		for _, id := range ids {
			request := &belfryv1.DeleteScheduleRequest{Name: "namespaces/" + s.namespace + "/schedules/" + id, AllowMissing: true}
			batch.Requests = append(batch.Requests, request)
		}
		return s.schedules.BatchDeleteSchedules(ctx, batch)
	})
}

func (s *storm) inBatches(call func(ids []string) (*belfryv1.BatchSchedulesResponse, error)) error {
	for first := 0; first < len(s.starts); first += batchMax {
		var ids []string
		for number := first; number < min(first+batchMax, len(s.starts)); number++ {
			ids = append(ids, strconv.Itoa(number))
		}
		response, err := call(ids)
		if err != nil {
			return err
		}
		for _, result := range response.Results {
			if refusal := result.GetError(); refusal != nil {
				return errors.New(refusal.Message)
			}
		}
	}
	return nil
}
