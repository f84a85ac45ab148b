package calls

import (
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"belfry.example/go/internal/nodes"
)

// failure is the end of a try that did not succeed.
type failure struct {
	kind       kind
	err        error
	retryAfter time.Duration
	// isTooLarge is true if the node has answered, and gRPC has dropped the answer for its size.
	isTooLarge bool
}

type kind int

const (
	// The call did not reach a node.
	unreachable kind = iota
	// The node did nothing, because it has no leader.
	noLeader
	// The answer was lost, so a change may have been made.
	lost
	// The node did not admit this try. That says nothing about earlier ones.
	refused
	// The node carried the request out. It knows a request by its id, so the refusal holds for a lost try, too.
	final
)

// unsent reads the error of a dial.
func unsent(err error) failure {
	switch {
	case err == nil:
		return failure{}
	case errors.Is(err, nodes.ErrClosed):
		return failure{kind: refused, err: nodes.RefusalOf(status.Error(codes.Canceled, err.Error()))}
	case errors.Is(err, nodes.ErrOtherCluster):
		return failure{kind: unreachable, err: nodes.RefusalOf(status.Error(codes.Unauthenticated, err.Error()))}
	}
	return failure{kind: unreachable, err: nodes.RefusalOf(status.Error(codes.Unavailable, err.Error()))}
}

// sent reads the error of a call. Every status that does not prove that nothing was done counts as lost.
func sent(err error) failure {
	if _, ok := status.FromError(err); !ok {
		err = status.Error(codes.Unavailable, err.Error())
	}
	refusal := nodes.RefusalOf(err)
	f := failure{kind: lost, err: refusal, retryAfter: refusal.RetryAfter}
	switch refusal.Code() {
	case codes.NotFound, codes.AlreadyExists, codes.Aborted, codes.FailedPrecondition, codes.InvalidArgument, codes.OutOfRange:
		f.kind = final
	case codes.Unauthenticated, codes.PermissionDenied, codes.ResourceExhausted, codes.Unimplemented:
		f.kind = refused
	}
	f.isTooLarge = refusal.Code() == codes.ResourceExhausted && strings.HasPrefix(refusal.Error(), "grpc: received message")
	if refusal.IsLeaderless() {
		f.kind = noLeader
	}
	return f
}
