package calls

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"belfry.example/go/internal/nodes"
)

// A watch gets a response every few seconds, also without changes.
const silenceMax = 15 * time.Second

// stream is a call with many answers. It moves to another node before its first answer, and a watch does so at any time.
//
// Upholds SDK-5: each new stream of a watch begins behind the last response that was delivered.
type stream struct {
	ctx     context.Context
	caller  *Caller
	desc    *grpc.StreamDesc
	method  string
	options []grpc.CallOption
	call    call
	// startRevision is the field of a watch's request that names its start. Other requests have none.
	startRevision protoreflect.FieldDescriptor
	current       *leg
	hasDelivered  bool
	// err is the end of the stream.
	err error
}

// leg is the part of a stream at one node.
type leg struct {
	grpc.ClientStream
	ctx   context.Context
	conn  *nodes.Conn
	leave context.CancelCauseFunc
	// keep returns false if the end of the context has released the connection.
	keep func() bool
}

// NewStream begins a call with many answers. Cancel the context, or read to the end, to release it.
func (c *Caller) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if desc.ClientStreams {
		return nil, status.Errorf(codes.Unimplemented, "a client cannot call %s: use a Cron", method)
	}
	return &stream{ctx: ctx, caller: c, desc: desc, method: method, options: options}, nil
}

func (s *stream) SendMsg(request any) (err error) {
	if s.call, err = prepare(s.method, request); err != nil {
		return err
	}
	s.call.request = proto.Clone(s.call.request)
	s.startRevision = s.call.request.ProtoReflect().Descriptor().Fields().ByName("start_revision")
	return nil
}

// CloseSend sends the request, so a watch begins before its first read.
func (s *stream) CloseSend() error {
	ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
	defer cancel()
	s.err = s.caller.persist(ctx, s.call, func(conn *nodes.Conn, _ time.Time, _ int) error { return s.open(conn) })
	return s.err
}

func (s *stream) RecvMsg(response any) error {
	if s.err != nil {
		return s.err
	}
	err := s.receive(response, time.Now())
	if err != nil && s.mayMove(err) {
		ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
		defer cancel()
		if detour, ok := errors.AsType[*nodes.Detour](err); ok {
			s.caller.seat.Store(int64(detour.Seat))
		}
		var last error
		err = s.caller.persist(ctx, s.call, func(conn *nodes.Conn, since time.Time, _ int) error {
			if last = s.open(conn); last == nil {
				last = s.receive(response, since)
			}
			if last == io.EOF {
				return nil
			}
			return last
		})
		if err == nil {
			err = last
		}
	} else if err != nil && err != io.EOF {
		err = outcome(s.ctx, sent(err).err, false)
	}
	s.err = err
	return err
}

func (s *stream) mayMove(err error) bool {
	if err == io.EOF || s.ctx.Err() != nil || s.hasDelivered && s.startRevision == nil {
		return false
	}
	kind := sent(err).kind
	// The token may have been replaced since the stream began.
	return kind == lost || kind == noLeader || s.hasDelivered && status.Code(err) == codes.Unauthenticated
}

func (s *stream) open(conn *nodes.Conn) error {
	ctx, leave := context.WithCancelCause(withLevel(s.ctx))
	inner, err := conn.NewStream(ctx, s.desc, s.method, s.options...)
	if err != nil {
		leave(nil)
		end(conn, err)
		return err
	}
	// An error of these two calls shows in the first read.
	_ = inner.SendMsg(s.call.request)
	_ = inner.CloseSend()
	s.current = &leg{inner, ctx, conn, leave, context.AfterFunc(s.ctx, conn.Release)}
	return nil
}

// receive reads one response, and ends the leg after an error.
func (s *stream) receive(response any, since time.Time) error {
	leg := s.current
	isWatch := s.startRevision != nil
	if isWatch || !s.hasDelivered {
		defer leg.conn.LookOut(since, leg.leave)()
	}
	if isWatch {
		defer time.AfterFunc(silenceMax, func() { leg.leave(errSilent) }).Stop()
	}
	err := leg.RecvMsg(response)
	if err == nil {
		s.hasDelivered = true
		if watched, ok := response.(interface{ GetRevision() uint64 }); ok && isWatch {
			request := s.call.request.ProtoReflect()
			request.Set(s.startRevision, protoreflect.ValueOfUint64(max(request.Get(s.startRevision).Uint(), watched.GetRevision())))
		}
		return nil
	}
	if leg.ctx.Err() != nil {
		err = causeOf(s.ctx, leg.ctx)
	} else if err == io.EOF && isWatch {
		err = errors.New("the node has ended the watch")
	}
	leg.leave(nil)
	if !leg.keep() {
		return err
	}
	if err == io.EOF {
		leg.conn.Release()
	} else {
		end(leg.conn, err)
	}
	return err
}

func (s *stream) Context() context.Context     { return s.ctx }
func (s *stream) Header() (metadata.MD, error) { return s.current.Header() }
func (s *stream) Trailer() metadata.MD         { return s.current.Trailer() }
