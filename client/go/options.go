package belfry

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"time"

	"belfry.example/go/internal/nodes"
)

const (
	// A goroutine is cheap, and robfig/cron has no limit. So jobs that are due together should not wait for each other.
	defaultSlots = 100
	// The manual's times for supervisors allow for this grace period.
	defaultGrace = 30 * time.Second
)

// Option configures a [Cron].
type Option interface{ apply(*config) }

// ClientOption configures a [Client]. It is an [Option], too.
type ClientOption func(*config)

type cronOption func(*config)

func (o ClientOption) apply(c *config) { o(c) }
func (o cronOption) apply(c *config)   { o(c) }

type config struct {
	nodes     nodes.Config
	namespace string
	location  *time.Location
	logger    *slog.Logger

	slots      uint32
	grace      time.Duration
	pool       string
	name       string
	labels     map[string]string
	removed    []string
	middleware []func(Handler) Handler
	mistake    error
}

func newConfig() config { return config{slots: defaultSlots, grace: defaultGrace} }

func (c *config) ownNamespace() string {
	return cmp.Or(c.namespace, os.Getenv("BELFRY_NAMESPACE"), "default")
}

func (c *config) log() *slog.Logger { return cmp.Or(c.logger, slog.Default()) }

// WithEndpoints names the nodes, as host:port. The default is BELFRY_ENDPOINT, or else this machine.
func WithEndpoints(endpoints ...string) ClientOption {
	return func(c *config) { c.nodes.Endpoints = endpoints }
}

// WithToken gives the token for a cluster with a key. The default is BELFRY_TOKEN.
func WithToken(token string) ClientOption { return func(c *config) { c.nodes.Token = token } }

// WithTokenFile names a file with the token, which may be replaced at any time. The default is BELFRY_TOKEN_FILE.
func WithTokenFile(name string) ClientOption { return func(c *config) { c.nodes.TokenFile = name } }

// WithCA names the cluster key for a JSON Web Token: its fingerprints, or a file that `belfry key ca` made. The default
// is BELFRY_CA.
func WithCA(ca string) ClientOption { return func(c *config) { c.nodes.CA = ca } }

// WithNamespace sets the namespace of schedules. A Cron takes only its runs. The default is BELFRY_NAMESPACE, or else "default".
func WithNamespace(namespace string) ClientOption {
	return func(c *config) { c.namespace = namespace }
}

// WithLocation sets the time zone of specs. The default is [time.Local], as in robfig/cron. The zone must have an IANA name.
func WithLocation(location *time.Location) ClientOption {
	return func(c *config) { c.location = location }
}

// WithLogger sets the logger for the SDK's own messages. The default is [slog.Default].
func WithLogger(logger *slog.Logger) ClientOption { return func(c *config) { c.logger = logger } }

// WithSlots limits the runs that this process has at once. The default is 100.
func WithSlots(slots int) Option {
	return cronOption(func(c *config) {
		if slots < 1 || int64(slots) > math.MaxInt32 {
			c.mistake = fmt.Errorf("WithSlots has %d: give the number of runs at once, from 1", slots)
		}
		c.slots = uint32(slots)
	})
}

// WithGrace sets the time that runs have after the context of [Cron.Run] has ended. The default is 30 seconds.
func WithGrace(grace time.Duration) Option { return cronOption(func(c *config) { c.grace = grace }) }

// WithPool puts the executor into a pool, and the schedules that it declares.
func WithPool(pool string) Option { return cronOption(func(c *config) { c.pool = pool }) }

// WithName gives the executor a name that stays across restarts, so that it joins rosters. The default is host and process.
func WithName(name string) Option { return cronOption(func(c *config) { c.name = name }) }

// WithLabels sets the labels by which schedules select executors.
func WithLabels(labels map[string]string) Option {
	return cronOption(func(c *config) { c.labels = maps.Clone(labels) })
}

// WithRemoved confirms that these schedules are gone on purpose. The cluster asks for it if a removal looks like a mistake.
func WithRemoved(names ...string) Option {
	return cronOption(func(c *config) { c.removed = append(c.removed, names...) })
}

// WithMiddleware wraps every handler, for a span or a metric. The first function is the outermost.
func WithMiddleware(middleware ...func(Handler) Handler) Option {
	return cronOption(func(c *config) { c.middleware = append(c.middleware, middleware...) })
}
