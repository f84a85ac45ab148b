package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// ErrClosed is the error of a pool after its Close.
var ErrClosed = errors.New("the client is closed")

// Pool keeps one connection for each seat. Each node has a seat. A single address has two, because it may be a load
// balancer.
type Pool struct {
	*Cluster
	// life ends at Close.
	life context.Context
	end  context.CancelFunc
	// tasks counts the goroutines of the pool. They start under mu, and only while it lives.
	tasks sync.WaitGroup

	mu         sync.Mutex
	seats      []*shared
	restsUntil time.Time
}

// shared is a dial, and then its connection. It is closed when it has no seat and no users.
type shared struct {
	keys   []string
	close  context.CancelFunc
	dialed chan struct{}
	// channel and err are set before dialed is closed.
	channel *channel
	err     error
	users   int
}

// Conn is one use of a connection. Its calls carry the token. Release or Drop must end it.
type Conn struct {
	pool   *Pool
	seat   int
	shared *shared
	proof  proof
}

// NewPool dials nothing yet.
func NewPool(cluster *Cluster) *Pool {
	life, end := context.WithCancel(context.Background())
	return &Pool{Cluster: cluster, life: life, end: end, seats: make([]*shared, max(2, cluster.Size()))}
}

// Next returns the seat after this one.
func (p *Pool) Next(seat int) int { return (seat + 1) % len(p.seats) }

// Address returns the host and port of a seat.
func (p *Pool) Address(seat int) string { return p.nodes[seat%p.Size()].hostPort }

// Close ends all connections, and waits for the goroutines of the pool.
func (p *Pool) Close() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.tasks.Wait()
}

// Connect returns a connection that is ready. Its error is a *Detour if an election after `since` has passed the node by.
func (p *Pool) Connect(ctx context.Context, seat int, since time.Time) (*Conn, error) {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	defer p.lookOut(wait{seat: seat, since: since}, leave)()
	return p.connect(ctx, seat)
}

func (p *Pool) connect(ctx context.Context, seat int) (*Conn, error) {
	proof, err := p.proof()
	if err != nil {
		return nil, err
	}
	conn, err := p.join(seat, proof)
	if err != nil {
		return nil, err
	}
	select {
	case <-conn.shared.dialed:
		err = conn.shared.err
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		conn.Drop()
		return nil, fmt.Errorf("cannot connect to %s: %w", p.Address(seat), err)
	}
	return conn, nil
}

// join takes the connection of a seat, or begins a dial.
func (p *Pool) join(seat int, proof proof) (*Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.life.Err() != nil {
		return nil, ErrClosed
	}
	s := p.seats[seat]
	if s != nil && (s.hasEnded() || !slices.Equal(s.keys, proof.keys)) {
		if s.users == 0 {
			s.close()
		}
		s = nil
	}
	if s == nil {
		ctx, cancel := context.WithCancel(p.life)
		s = &shared{keys: proof.keys, close: cancel, dialed: make(chan struct{})}
		p.seats[seat] = s
		p.tasks.Go(func() { s.keep(ctx, p.nodes[seat%p.Size()], proof) })
	}
	s.users++
	return &Conn{p, seat, s, proof}, nil
}

// keep dials, and closes the connection when the context ends.
func (s *shared) keep(ctx context.Context, node address, proof proof) {
	s.channel, s.err = dial(ctx, node, proof)
	close(s.dialed)
	if s.err == nil {
		<-ctx.Done()
		s.channel.close()
	}
}

// hasEnded finds a broken connection. A call on it would count as lost, although it was never sent.
func (s *shared) hasEnded() bool {
	select {
	case <-s.dialed:
		return s.err != nil || s.channel.GetState() != connectivity.Ready
	default:
		return false
	}
}

// Invoke implements grpc.ClientConnInterface.
func (c *Conn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	return c.shared.channel.Invoke(c.proof.sign(ctx), method, request, response, options...)
}

// NewStream implements grpc.ClientConnInterface.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.shared.channel.NewStream(c.proof.sign(ctx), desc, method, options...)
}

// Release ends this use, and keeps the connection for others.
func (c *Conn) Release() { c.leave(false) }

// Drop ends this use, and the connection after the calls that are under way.
func (c *Conn) Drop() { c.leave(true) }

func (c *Conn) leave(drops bool) {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	seat := &c.pool.seats[c.seat]
	if drops && *seat == c.shared {
		*seat = nil
	}
	if c.shared.users--; c.shared.users == 0 && *seat != c.shared {
		c.shared.close()
	}
}
