package nodes

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	// TCP repeats a lost SYN after a second. After two, the next node is asked.
	connectTimeout = 2 * time.Second
	// This is the default of `limits.message_bytes_max`.
	messageBytesMax = 16 << 20
)

// channel is a gRPC connection on one socket. It never dials again, so the SDK alone chooses the next node.
type channel struct {
	*grpc.ClientConn
	socket net.Conn
}

// dial returns a channel that is ready. After an error the node has got no call and no token.
func dial(ctx context.Context, node address, proof proof) (*channel, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", node.hostPort)
	if err != nil {
		return nil, err
	}
	stream := socket
	if node.isSecured {
		if stream, err = secure(ctx, socket, proof); err != nil {
			socket.Close()
			return nil, err
		}
	}
	var isTaken atomic.Bool
	conn, err := grpc.NewClient("passthrough:///"+node.hostPort,
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			if isTaken.Swap(true) {
				return nil, errors.New("the connection has ended")
			}
			return stream, nil
		}),
		// The stream already has its TLS.
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(messageBytesMax)),
	)
	if err != nil {
		socket.Close()
		return nil, err
	}
	c := &channel{conn, socket}
	if err := c.await(ctx, node); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func secure(ctx context.Context, socket net.Conn, proof proof) (net.Conn, error) {
	stream := tls.Client(socket, proof.tlsConfig())
	err := stream.HandshakeContext(ctx)
	if _, isPlain := errors.AsType[tls.RecordHeaderError](err); isPlain {
		return nil, errors.New("the node does not use TLS, so it has no cluster key or this is not its API port")
	}
	return stream, err
}

// await waits for the node's first frame of HTTP/2.
func (c *channel) await(ctx context.Context, node address) error {
	for {
		c.Connect()
		state := c.GetState()
		switch {
		case state == connectivity.Ready:
			return nil
		case state == connectivity.TransientFailure && node.isSecured:
			return errors.New("the node has closed the connection")
		case state == connectivity.TransientFailure:
			return errors.New("the node has a cluster key and needs a token, or this is not its API port")
		case !c.WaitForStateChange(ctx, state):
			return errors.New("no answer in time")
		}
	}
}

// close ends the socket first, because gRPC would wait seconds for a node that hangs.
func (c *channel) close() {
	c.socket.Close()
	c.ClientConn.Close()
}
