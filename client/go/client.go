package belfry

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/calls"
	"belfry.example/go/internal/nodes"
)

// ErrMayBeDone is part of the error of a change whose answer was lost. After any other error, nothing was changed.
var ErrMayBeDone = calls.ErrMayBeDone

// Client makes calls to a cluster. It is safe for concurrent use.
//
// A call goes from node to node until one answers, or its context ends. Without a deadline it has ten seconds. A change
// gets a request id, so it is carried out once. Errors have a gRPC status for [status.Code], and most have a [Reason].
//
// If the process has called [NewCron] for exactly one owner in the namespace, [Client.Remind] and [Client.Ensure] name that
// service. If it has the handler, no other service gets their runs.
//
// A Client is a [grpc.ClientConnInterface]. The generated clients of the package belfryv1 get all of this from it.
type Client struct {
	config    config
	namespace string
	caller    *calls.Caller
	schedules belfryv1.ScheduleServiceClient
}

// NewClient checks the options. It connects at its first call, so a service can start while the cluster is down.
func NewClient(options ...ClientOption) (*Client, error) {
	config := newConfig()
	for _, option := range options {
		option(&config)
	}
	cluster, err := config.nodes.Cluster()
	if err != nil {
		return nil, fmt.Errorf("belfry: %w", err)
	}
	caller := calls.New(cluster)
	return &Client{config, config.ownNamespace(), caller, belfryv1.NewScheduleServiceClient(caller)}, nil
}

// Remind runs a target once at an instant, or at once if that has passed. A second call with the key moves the reminder.
// The same instant does not run twice, so the call is safe to repeat. It logs the warnings of the cluster.
func (c *Client) Remind(ctx context.Context, key string, at time.Time, target Target, settings ...Setting) error {
	if at.IsZero() {
		return invalid(key, errors.New("the time of the reminder is not set"))
	}
	once := Fields(&belfryv1.Schedule{CompletionAction: belfryv1.CompletionAction_COMPLETION_ACTION_DELETE})
	rule := &belfryv1.Rule{Rule: &belfryv1.Rule_AtTime{AtTime: timestamppb.New(at)}}
	request, err := c.update(key, define(rule, target, append([]Setting{once}, settings...)))
	if err != nil {
		return err
	}
	request.AllowPast = true
	stored, err := c.schedules.UpdateSchedule(ctx, request)
	for _, warning := range stored.GetStatus().GetWarnings() {
		c.config.log().WarnContext(ctx, "belfry: "+warning, "reminder", key)
	}
	return err
}

// Ensure creates a schedule without an owner, such as a customer's, or changes it. The spec is that of [Cron.Handle].
// The call replaces the target, the rules and the time zone. A pause stays, and so does each setting that it does not name.
func (c *Client) Ensure(ctx context.Context, name, spec string, target Target, settings ...Setting) (*belfryv1.Schedule, error) {
	request, err := c.update(name, define(ruleOf(spec), target, settings))
	if err != nil {
		return nil, err
	}
	return c.schedules.UpdateSchedule(ctx, request)
}

// Forget deletes a reminder or another schedule, if there is one.
func (c *Client) Forget(ctx context.Context, name string) error {
	resource, err := c.resource(name)
	if err != nil {
		return err
	}
	_, err = c.schedules.DeleteSchedule(ctx, &belfryv1.DeleteScheduleRequest{Name: resource, AllowMissing: true})
	return err
}

// A TriggerOption changes what [Client.Trigger] does.
type TriggerOption func(*belfryv1.TriggerScheduleRequest)

// ExtraRun makes a trigger start an additional run, whatever work is outstanding.
func ExtraRun() TriggerOption {
	return func(request *belfryv1.TriggerScheduleRequest) { request.Extra = true }
}

// IgnoreFreeze makes a trigger run inside a freeze, which otherwise refuses it.
func IgnoreFreeze() TriggerOption {
	return func(request *belfryv1.TriggerScheduleRequest) { request.IgnoreFreeze = true }
}

// Trigger runs a schedule once, now, and returns the run without waiting for it. The params may be nil.
// A period that waits or is owed goes first, and one that is running or possibly done refuses the call: see [ExtraRun].
func (c *Client) Trigger(ctx context.Context, name string, params map[string]string, options ...TriggerOption) (*belfryv1.Run, error) {
	resource, err := c.resource(name)
	if err != nil {
		return nil, err
	}
	request := &belfryv1.TriggerScheduleRequest{Name: resource, Params: params}
	for _, option := range options {
		option(request)
	}
	return c.schedules.TriggerSchedule(ctx, request)
}

// Namespace returns the namespace of the client, for the resource names in generated calls.
func (c *Client) Namespace() string { return c.namespace }

// Invoke implements [grpc.ClientConnInterface].
func (c *Client) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	return c.caller.Invoke(ctx, method, request, response, options...)
}

// NewStream implements [grpc.ClientConnInterface]. A watch goes on at another node, behind its last response. Other
// streams move only before their first response.
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.caller.NewStream(ctx, desc, method, options...)
}

// Close ends the connections, and the calls that are under way. It returns nil.
func (c *Client) Close() error {
	c.caller.Close()
	return nil
}

// Reason returns the cause of a refusal for programs, such as "SCHEDULE_NOT_FOUND". It is empty for other errors.
func Reason(err error) string { return nodes.RefusalOf(err).Reason }

func (c *Client) update(name string, d definition) (*belfryv1.UpdateScheduleRequest, error) {
	resource, err := c.resource(name)
	if err != nil {
		return nil, err
	}
	request, err := d.update(resource, &c.config)
	if err != nil {
		return nil, invalid(name, err)
	}
	request.CallerOwner = processOwners.only(c.namespace)
	return request, nil
}

// resource lets no name lead into another namespace, because names can come from data.
func (c *Client) resource(name string) (string, error) {
	if name == "" || strings.Contains(name, "/") {
		return "", invalid(name, errors.New("give the name of a schedule, without a slash"))
	}
	return "namespaces/" + c.namespace + "/schedules/" + name, nil
}

func invalid(name string, err error) error {
	return nodes.RefusalOf(status.Errorf(codes.InvalidArgument, "%q: %v", name, err))
}
