// Package calls takes the calls of generated clients from node to node until one answers. The options of the contract
// decide which calls may be sent again.
package calls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/nodes"
)

const (
	// A call whose context has no deadline gets the time that the command line gives.
	callTimeout = 10 * time.Second
	// A try gets this time if there are other nodes to ask. It grows with each round, for calls that are slow.
	tryTimeout = 3 * time.Second
	// A shorter try would turn a clear "not done" into an unknown outcome.
	tryTimeMin = 100 * time.Millisecond
	// A leader is elected within about a second.
	backoffMax = time.Second
)

// ErrMayBeDone is part of the error of a change whose answer was lost.
var ErrMayBeDone = errors.New("the change may have been made")

// Caller implements grpc.ClientConnInterface for a cluster.
type Caller struct {
	pool *nodes.Pool
	// seat is the node for the next call.
	seat atomic.Int64
}

// New dials nothing yet.
func New(cluster *nodes.Cluster) *Caller { return &Caller{pool: nodes.NewPool(cluster)} }

// Close ends all calls and connections.
func (c *Caller) Close() { c.pool.Close() }

// Invoke makes a call with one answer. A change keeps its request id in all tries, so it is carried out once.
func (c *Caller) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	call, err := prepare(method, request)
	if err != nil {
		return err
	}
	return c.persist(ctx, call, func(conn *nodes.Conn, since time.Time, round int) error {
		try, leave := context.WithCancelCause(withLevel(ctx))
		defer leave(nil)
		if call.isRepeatable {
			defer conn.LookOut(since, leave)()
			if c.pool.Size() > 1 {
				defer time.AfterFunc(tryTimeout*time.Duration(round), func() { leave(errSilent) }).Stop()
			}
		}
		err := conn.Invoke(try, method, call.request, response, options...)
		if err != nil && try.Err() != nil {
			err = causeOf(ctx, try)
		}
		if err == nil && call.isChange {
			err = unavailableIn(response)
		}
		end(conn, err)
		return err
	})
}

var errSilent = errors.New("the node does not answer")

// causeOf says why a try has ended. It ignores the caller's own cause, which could read like the answer of a node.
func causeOf(call, try context.Context) error { return cmp.Or(call.Err(), context.Cause(try)) }

// persist gives connections to `try` until that succeeds, or another try cannot help. `try` ends the use of each.
func (c *Caller) persist(ctx context.Context, call call, try func(conn *nodes.Conn, since time.Time, round int) error) error {
	since := time.Now().Add(-nodes.Recent)
	var mayBeDone bool
	var foreign int
	var leaderless error
	for tries := 1; ; tries++ {
		if ctx.Err() != nil {
			return outcome(ctx, ctx.Err(), mayBeDone)
		}
		seat := int(c.seat.Load())
		conn, err := c.pool.Connect(ctx, seat, since)
		failure := unsent(err)
		if err == nil {
			if err = try(conn, since, (tries-1)/c.pool.Size()+1); err == nil {
				return nil
			}
			failure = sent(err)
		}
		if failure.kind == final {
			return failure.err
		}
		mayBeDone = mayBeDone || call.isChange && (failure.kind == lost || failure.isTooLarge)
		if detour, ok := errors.AsType[*nodes.Detour](err); ok {
			// One election moves a call once.
			since = time.Now()
			c.seat.Store(int64(detour.Seat))
		} else if failure.kind != refused && !errors.Is(ctx.Err(), context.Canceled) {
			// Calls that fail together move on by one node.
			c.seat.CompareAndSwap(int64(seat), int64(c.pool.Next(seat)))
		}
		if foreign++; !errors.Is(err, nodes.ErrOtherCluster) {
			foreign = 0
		}
		if failure.kind == noLeader {
			leaderless = failure.err
		}
		mayPass := failure.kind != refused
		if mayBeDone {
			mayPass = call.isRepeatable && (mayPass || failure.retryAfter > 0)
		}
		wait := max(failure.retryAfter, c.pool.Backoff(tries, backoffMax))
		deadline, isLimited := ctx.Deadline()
		isOver := isLimited && time.Until(deadline) < wait+tryTimeMin
		if !mayPass || isOver || foreign >= c.pool.Size() || !nodes.Sleep(ctx, wait) {
			// The answer of a node says more than the absence of another one.
			if leaderless != nil && failure.kind != refused {
				failure.err = leaderless
			}
			return outcome(ctx, failure.err, mayBeDone)
		}
	}
}

// outcome adds to an error the facts that errors.Is must find.
func outcome(ctx context.Context, err error, mayBeDone bool) error {
	if ctx.Err() != nil {
		err = &interrupted{ctx.Err(), err}
	}
	if mayBeDone {
		return fmt.Errorf("%w: %w", ErrMayBeDone, err)
	}
	return err
}

// interrupted is the last error of a call whose context has ended. It has the code of that end.
type interrupted struct{ end, last error }

func (e *interrupted) Error() string   { return e.last.Error() }
func (e *interrupted) Unwrap() []error { return []error{e.end, e.last} }

func (e *interrupted) GRPCStatus() *status.Status {
	return status.New(status.FromContextError(e.end).Code(), e.Error())
}

// end drops a connection that may be dead, and keeps any other.
func end(conn *nodes.Conn, err error) {
	if err != nil && !errors.Is(err, context.Canceled) && sent(err).kind == lost {
		conn.Drop()
	} else {
		conn.Release()
	}
}

// withLevel keeps the caller's metadata, except for a token: that of an incoming request must not reach the cluster.
func withLevel(ctx context.Context) context.Context {
	given, _ := metadata.FromOutgoingContext(ctx)
	headers := given.Copy()
	headers.Delete("authorization")
	headers.Set("belfry-level", strconv.Itoa(belfryv1.FeatureLevel))
	return metadata.NewOutgoingContext(ctx, headers)
}

// unavailableIn finds a part of a batch whose outcome is unknown. Upholds SDK-6: the whole batch is sent again.
func unavailableIn(response any) error {
	batch, _ := response.(*belfryv1.BatchSchedulesResponse)
	for _, result := range batch.GetResults() {
		if codes.Code(result.GetError().GetCode()) == codes.Unavailable {
			// The details stay behind. NO_LEADER would say that no part was done.
			return status.Error(codes.Unavailable, result.GetError().GetMessage())
		}
	}
	return nil
}

func messageOf(value any) (proto.Message, error) {
	message, ok := value.(proto.Message)
	if !ok {
		return nil, status.Errorf(codes.InvalidArgument, "%T is no message of the contract", value)
	}
	return message, nil
}
