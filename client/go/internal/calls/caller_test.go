package calls

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/nodes"
	"belfry.example/go/internal/rig"
)

// script is a node that gives its errors in turn, and then succeeds.
type script struct {
	belfryv1.UnimplementedScheduleServiceServer
	errors []error

	mu sync.Mutex
	// ids has the request ids of each try.
	ids []string
}

func (s *script) next(ids ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids = append(s.ids, strings.Join(ids, " ")); len(s.ids) <= len(s.errors) {
		return s.errors[len(s.ids)-1]
	}
	return nil
}

func (s *script) tries() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids
}

func (s *script) UpdateSchedule(_ context.Context, request *belfryv1.UpdateScheduleRequest) (*belfryv1.Schedule, error) {
	return &belfryv1.Schedule{}, s.next(request.RequestId)
}

func (s *script) BatchDeleteSchedules(_ context.Context, batch *belfryv1.BatchDeleteSchedulesRequest) (*belfryv1.BatchSchedulesResponse, error) {
	result := &belfryv1.BatchSchedulesResponse_Result{}
	if err := s.next(batch.Requests[0].RequestId, batch.Requests[1].RequestId); err != nil {
		result.Result = &belfryv1.BatchSchedulesResponse_Result_Error{Error: status.Convert(err).Proto()}
	}
	return &belfryv1.BatchSchedulesResponse{Results: []*belfryv1.BatchSchedulesResponse_Result{{}, result}}, nil
}

func (s *script) start(t *testing.T) (belfryv1.ScheduleServiceClient, *grpc.Server) {
	listener := rig.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	server := grpc.NewServer()
	belfryv1.RegisterScheduleServiceServer(server, s)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	caller := New(rig.Must(nodes.Config{Endpoints: []string{listener.Addr().String()}}.Cluster())(t))
	t.Cleanup(caller.Close)
	return belfryv1.NewScheduleServiceClient(caller), server
}

var lostAnswer = status.Error(codes.Unavailable, "the leader has changed")

func TestAChangeKeepsItsIDThroughAllTries(t *testing.T) {
	denied, missing := status.Error(codes.PermissionDenied, "denied"), status.Error(codes.NotFound, "missing")
	for _, one := range []struct {
		errors    []error
		tries     int
		code      codes.Code
		mayBeDone bool
	}{
		{[]error{lostAnswer, lostAnswer}, 3, codes.OK, false},
		{[]error{denied}, 1, codes.PermissionDenied, false},
		{[]error{lostAnswer, denied}, 2, codes.PermissionDenied, true},
		{[]error{lostAnswer, missing}, 2, codes.NotFound, false},
	} {
		node := &script{errors: one.errors}
		client, _ := node.start(t)
		request := &belfryv1.UpdateScheduleRequest{}
		_, err := client.UpdateSchedule(t.Context(), request)
		ids := node.tries()
		if status.Code(err) != one.code || errors.Is(err, ErrMayBeDone) != one.mayBeDone || len(ids) != one.tries {
			t.Fatalf("%v gives %v after %d tries", one.errors, err, len(ids))
		}
		if ids[0] == "" || ids[0] != ids[len(ids)-1] || request.RequestId != "" {
			t.Errorf("the tries have the ids %q, and the caller's request has %q", ids, request.RequestId)
		}
	}
}

func TestABatchIsSentAgainWithItsIDs(t *testing.T) {
	node := &script{errors: []error{lostAnswer}}
	client, _ := node.start(t)
	batch := &belfryv1.BatchDeleteSchedulesRequest{Requests: []*belfryv1.DeleteScheduleRequest{{}, {RequestId: "own"}}}
	response := rig.Must(client.BatchDeleteSchedules(t.Context(), batch))(t)
	ids := node.tries()
	if len(ids) != 2 || ids[0] != ids[1] || len(strings.Fields(ids[0])) != 2 || !strings.HasSuffix(ids[0], " own") {
		t.Errorf("the tries have the ids %q", ids)
	}
	if len(response.Results) != 2 || response.Results[1].GetError() != nil {
		t.Errorf("the response is %v", response)
	}
}

func TestACallThatReachesNoNodeIsNotDone(t *testing.T) {
	client, server := new(script).start(t)
	server.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := client.UpdateSchedule(ctx, &belfryv1.UpdateScheduleRequest{})
	if err == nil || errors.Is(err, ErrMayBeDone) {
		t.Errorf("the call gives %v", err)
	}
	ctx, cancel = context.WithCancel(t.Context())
	cancel()
	_, err = client.UpdateSchedule(ctx, &belfryv1.UpdateScheduleRequest{})
	if !errors.Is(err, context.Canceled) || status.Code(err) != codes.Canceled || errors.Is(err, ErrMayBeDone) {
		t.Errorf("a cancelled call gives %v", err)
	}
}
