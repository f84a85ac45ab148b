package belfry

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/link"
)

// proto/executors.md sets this limit. Far above it, the refusal of a node reads like a passing overload.
const declarationBytesMax = 1 << 20

// ErrUnreported is part of the error of [Cron.Run] if runs were still open at its end.
var ErrUnreported = link.ErrUnreported

// Cron declares the schedules of a service, and is the executor of their runs.
//
// Add all schedules and handlers before [Cron.Run], which returns their mistakes. A later addition panics: use
// [Client.Ensure] for schedules that come from data. A schedule stays while any process of the owner has it.
type Cron struct {
	owner     string
	config    config
	connected atomic.Bool

	mu        sync.Mutex
	handlers  map[string]Handler
	schedules map[string]definition
	mistakes  []error
	// stopping is closed when the context of Run ends.
	stopping <-chan struct{}
	hasRun   bool
}

// NewCron returns a Cron for an owner, which is usually the name of the service. Belfry creates, changes and retires the
// owner's schedules to match the code that runs. With the owner "", the Cron only serves handlers.
func NewCron(owner string, options ...Option) *Cron {
	c := &Cron{owner: owner, config: newConfig(), handlers: map[string]Handler{}, schedules: map[string]definition{}}
	for _, option := range options {
		option.apply(&c.config)
	}
	processOwners.add(c.config.ownNamespace(), owner)
	return c
}

// Handle runs a handler on a schedule. Both get the name. The spec is an expression of robfig/cron v3, which the cluster
// reads: five fields, six with seconds first, a macro or "@every 90s", with an optional "CRON_TZ=" in front.
//
// Append " *" to five fields from robfig/cron v1, which reads seconds first. "@every" counts from 1970, and not from the
// start of the process.
func (c *Cron) Handle(name, spec string, handler Handler, settings ...Setting) {
	c.Register(name, handler)
	c.Schedule(name, spec, Target{Handler: name}, settings...)
}

// Register adds a handler without a schedule, for reminders and for [Cron.Schedule]. See also [Typed].
// To remove a schedule, replace [Cron.Handle] by Register for one deploy, so that its open runs can finish.
func (c *Cron) Register(name string, handler Handler) {
	defer c.change()()
	switch {
	case handler == nil:
		c.mistakes = append(c.mistakes, fmt.Errorf("the handler %q is nil", name))
	case c.handlers[name] != nil:
		c.mistakes = append(c.mistakes, fmt.Errorf("the handler %q is added twice: give each its own name", name))
	default:
		for _, wrap := range slices.Backward(c.config.middleware) {
			handler = wrap(handler)
		}
		c.handlers[name] = handler
	}
}

// Schedule declares a schedule for any target. The spec is that of [Cron.Handle]. It may be empty if a setting gives
// the timing.
func (c *Cron) Schedule(name, spec string, target Target, settings ...Setting) {
	defer c.change()()
	if _, ok := c.schedules[name]; ok {
		c.mistakes = append(c.mistakes, fmt.Errorf("the schedule %q is added twice: give each its own name", name))
	}
	c.schedules[name] = define(ruleOf(spec), target, settings)
}

// Handler returns the handler of this name inside its middleware, or nil. Tests give it to the package belfrytest.
func (c *Cron) Handler(name string) Handler {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handlers[name]
}

// Run declares the schedules and takes runs. It waits for a cluster that is down, and follows each new leader.
//
// When ctx ends, or an operator drains the executor, Run takes no further runs. It returns nil once the others are
// reported, and leaves no goroutine behind. The contexts of handlers have the values of ctx, but outlast it by the grace
// period. Run gives up 15 seconds after that period, with [ErrUnreported]. A handler that has not returned then goes on.
//
// Run returns an error at once if the cluster refuses the token or a schedule. After 5 seconds without a cluster, a Cron
// with an owner only logs a refusal and keeps trying, because its service is up by then. A Cron runs only once.
func (c *Cron) Run(ctx context.Context) error {
	config, err := c.begin(ctx)
	if err == nil && ctx.Err() == nil {
		err = link.Serve(ctx, config)
	}
	if err != nil {
		return fmt.Errorf("belfry: %w", err)
	}
	return nil
}

// Connected is true while a leader can offer runs to this process. As a readiness probe, it takes the service out of
// its load balancer while the cluster is down.
func (c *Cron) Connected() bool { return !c.isStopping() && c.connected.Load() }

func (c *Cron) isStopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.stopping:
		return true
	default:
		return false
	}
}

// change locks the Cron for an addition, and returns the function that unlocks it.
func (c *Cron) change() func() {
	c.mu.Lock()
	if c.hasRun {
		c.mu.Unlock()
		panic("belfry: add all schedules and handlers before Run, or use Client.Ensure")
	}
	return c.mu.Unlock
}

func (c *Cron) begin(ctx context.Context) (link.Config, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasRun {
		return link.Config{}, errors.New("a Cron runs only once: make a new one")
	}
	c.hasRun, c.stopping = true, ctx.Done()
	cluster, clusterErr := c.config.nodes.Cluster()
	hello, helloErr := c.hello()
	return link.Config{
		Cluster: cluster, Hello: hello, Grace: c.config.grace,
		Logger: c.config.log(), Connected: &c.connected,
		Work: func(ctx context.Context, offer link.Offer, token uint64) error {
			return c.handlers[offer.Grant.Handler](ctx, runOf(offer, token))
		},
	}, errors.Join(errors.Join(c.mistakes...), c.config.mistake, clusterErr, helloErr)
}

func (c *Cron) hello() (*belfryv1.Hello, error) {
	namespace := c.config.ownNamespace()
	declaration, err := c.declaration(namespace)
	if err != nil {
		return nil, err
	}
	hello := &belfryv1.Hello{
		ExecutorId: rand.Text(), DisplayName: c.config.name, HasFixedName: c.config.name != "", Version: belfryv1.Release,
		Pool: c.config.pool, Labels: c.config.labels, Slots: c.config.slots, Namespaces: []string{namespace},
		Handlers: slices.Sorted(maps.Keys(c.handlers)), Declaration: declaration,
		TakesParams: true, KnowsItems: true, SendsOutput: true, TakesSiblings: true,
	}
	if !hello.HasFixedName {
		// The process id alone will do on a host without a name.
		host, _ := os.Hostname()
		hello.DisplayName = fmt.Sprintf("%s-%d", host, os.Getpid())
	}
	// A name that is not UTF-8 would otherwise show only as a broken stream.
	_, err = proto.Marshal(hello)
	return hello, err
}

// declaration gives equal bytes for equal schedules, in whatever order they were added.
func (c *Cron) declaration(namespace string) ([]byte, error) {
	if c.owner == "" {
		if len(c.schedules)+len(c.config.removed) > 0 {
			return nil, errors.New("schedules need an owner: give NewCron the name of the service")
		}
		return nil, nil
	}
	request := &belfryv1.DeclareSchedulesRequest{Name: "namespaces/" + namespace + "/owners/" + c.owner, Remove: c.config.removed}
	for _, name := range slices.Sorted(maps.Keys(c.schedules)) {
		declared, err := c.schedules[name].declared(name, &c.config)
		if err != nil {
			return nil, fmt.Errorf("the schedule %q: %w", name, err)
		}
		request.Schedules = append(request.Schedules, declared)
	}
	if size := proto.Size(request); size > declarationBytesMax {
		return nil, fmt.Errorf("the schedules have %d bytes, and the limit is %d: make their payloads smaller", size, declarationBytesMax)
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(request)
}
