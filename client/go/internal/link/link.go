// Package link keeps the stream between an executor and the leader, by the rules of proto/executors.md.
package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/nodes"
)

const (
	// proto/executors.md sets these two.
	backoffMax    = 5 * time.Second
	complainEvery = time.Minute
	// After the grace period, code has this time to end and to be reported. The manual's times for supervisors allow for it.
	lastWords = 15 * time.Second
	// A message names so many runs.
	namedMax = 10
)

const noLeader = "belfry: the executor has no leader, so its jobs do not run. It keeps trying. In development, start `belfry dev`"

// ErrUnreported is part of the error of an executor that has ended with open runs.
var ErrUnreported = errors.New("runs were not reported, and may become UNKNOWN")

// Config describes an executor.
type Config struct {
	Cluster *nodes.Cluster
	// Hello has the fields that are equal on all streams. Its handlers are sorted.
	Hello  *belfryv1.Hello
	Grace  time.Duration
	Logger *slog.Logger
	// Work is the code of all handlers.
	Work func(ctx context.Context, offer Offer, fencingToken uint64) error
	// Connected is true while a leader can make offers.
	Connected *atomic.Bool
}

// link is the state that outlasts a stream. Only the goroutine that dials changes it.
type link struct {
	*Config
	pool   *nodes.Pool
	leases *leases
	// served is the last Welcome that was accepted.
	served *belfryv1.Welcome
	// mark is the last one of a leader (DIAL-7).
	mark []byte
	// declared is the last answer of a leader to the declaration.
	declared *belfryv1.Declared
	// isDismissed is true after a DrainRequest.
	isDismissed bool
	refusals    complaint
	outages     complaint
}

// Serve takes runs until the context ends or the cluster asks for a drain, and then until its runs are reported.
func Serve(ctx context.Context, config Config) error {
	l := &link{Config: &config, pool: nodes.NewPool(config.Cluster), leases: newLeases(context.WithoutCancel(ctx), &config)}
	defer l.pool.Close()
	// The stream outlasts the caller's context, and does not carry its gRPC metadata.
	dialing, stopDialing := context.WithCancel(context.Background())
	refused := make(chan error, 1)
	go func() {
		defer close(refused)
		refused <- l.dial(dialing)
	}()
	defer func() {
		stopDialing()
		for range refused {
		}
	}()

	stop := ctx.Done()
	var graceOver, giveUp <-chan time.Time
	for {
		select {
		case err := <-refused:
			return err
		case <-l.leases.drained:
			l.leases.handlers.Wait()
			return nil
		case <-stop:
			stop, graceOver = nil, time.After(l.Grace)
			l.leases.drain()
			// SIGKILL leaves no time to log, so the runs at risk are named now.
			if names := l.leases.names(); len(names) > 0 {
				l.Logger.Warn("belfry: stopping, and waiting for runs", "runs", listOf(names))
			}
		case <-graceOver:
			giveUp = time.After(lastWords)
			l.leases.stopAll()
		case <-giveUp:
			if names := l.leases.names(); len(names) > 0 {
				return fmt.Errorf("%w: %s", ErrUnreported, listOf(names))
			}
		}
	}
}

// dial serves stream after stream. It returns the refusal of an executor that no leader has ever welcomed, unless
// its service has started without a cluster.
func (l *link) dial(ctx context.Context) error {
	lostAt := time.Now()
	since := lostAt
	var seat, failures, foreign int
	// A service that has started without a cluster is serving by now. An error would end all its replicas at once.
	hasStartedAlone := false
	for {
		wasWelcomed, err := l.serve(ctx, seat, since)
		if ctx.Err() != nil {
			return nil
		}
		if wasWelcomed {
			failures, lostAt = 0, time.Now()
			since = lostAt.Add(-nodes.Recent)
		}
		if foreign++; !errors.Is(err, nodes.ErrOtherCluster) {
			foreign = 0
		}
		refusal := nodes.RefusalOf(err)
		switch code := refusal.Code(); {
		case code == codes.InvalidArgument, code == codes.PermissionDenied, code == codes.Unauthenticated,
			err == errTooOld, foreign >= l.pool.Size():
			if l.served == nil && (!hasStartedAlone || err == errTooOld) {
				return err
			}
			l.refusals.log(l.Logger.Error, "belfry: the executor is refused, and keeps trying", err.Error())
		case time.Since(lostAt) > welcomeTimeout:
			hasStartedAlone = len(l.Hello.Declaration) > 0
			l.outages.log(l.Logger.Warn, noLeader, err.Error())
		}
		failures++
		if detour, ok := errors.AsType[*nodes.Detour](err); ok {
			// One election moves an executor once.
			seat, since = detour.Seat, time.Now()
			continue
		}
		seat = l.pool.Next(seat)
		if !nodes.Sleep(ctx, max(refusal.RetryAfter, l.pool.Backoff(failures, backoffMax))) {
			return nil
		}
	}
}

// complaint limits a line of the log to one a minute.
type complaint struct{ loggedAt time.Time }

func (c *complaint) log(log func(string, ...any), text, cause string) {
	if time.Since(c.loggedAt) >= complainEvery {
		c.loggedAt = time.Now()
		log(text, "error", cause)
	}
}

func listOf(names []string) string {
	if len(names) > namedMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), len(names)-namedMax)
	}
	return strings.Join(names, ", ")
}
