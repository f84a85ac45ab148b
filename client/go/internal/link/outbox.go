package link

// This file turns the changes of the table into messages. The writer asks only when it is free, so batches grow with the load.

import (
	"time"

	"google.golang.org/protobuf/proto"

	"belfry.example/go/belfryv1"
)

const (
	// This is the contract's limit on the items of one message.
	batchItemsMax = 4096
	// A node takes at least 4 MiB. A quarter of that keeps the next KeepAlive from waiting long.
	batchBytesMax = 1 << 20
)

// due is the part of the table that the leader of this stream has yet to hear.
type due struct {
	begins   []*entry
	ends     []*entry
	declines []uint64
	drain    bool
	// credit is the number of offers that the leader may still make.
	credit int
}

type message = belfryv1.ExecutorMessage

// outgoing takes the messages that are due, at most one of each kind.
func (l *leases) outgoing() []*message {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []*message
	if l.due.drain {
		l.due.drain = false
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Drain{Drain: &belfryv1.Drain{}}})
	}
	if some := l.takeCompletions(); some != nil {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Completions{Completions: &belfryv1.Completions{Completions: some}}})
	}
	if some := l.takeBegins(); some != nil {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Begins{Begins: &belfryv1.Begins{Begins: some}}})
	}
	if some := take(&l.due.declines); len(some) > 0 {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Declines{Declines: &belfryv1.Declines{RunIds: some}}})
	}
	if free := int(l.Hello.Slots) - len(l.table) - l.due.credit; free > 0 && !l.isDraining {
		l.due.credit += free
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Credits{Credits: &belfryv1.Credits{Count: uint32(free)}}})
	}
	if len(l.due.ends)+len(l.due.begins)+len(l.due.declines) > 0 {
		signal(l.wake)
	}
	return all
}

func (l *leases) takeBegins() []*belfryv1.Begin {
	var begins []*belfryv1.Begin
	now := time.Now()
	for _, e := range take(&l.due.begins) {
		if l.find(e.Own.RunId, 0, asked) == e {
			e.sentAt = now
			begins = append(begins, &belfryv1.Begin{RunId: e.Own.RunId, Attempt: e.Grant.Attempt})
		}
	}
	return begins
}

func (l *leases) takeCompletions() []*belfryv1.Completion {
	var completions []*belfryv1.Completion
	now := time.Now()
	for bytes := 0; len(l.due.ends) > 0 && bytes < batchBytesMax && len(completions) < batchItemsMax; {
		e := l.due.ends[0]
		l.due.ends[0], l.due.ends = nil, l.due.ends[1:]
		// Only one writer exists at a time, so no other goroutine reads the completion.
		e.sentAt, e.completion.EndedAgoMs = now, uint64(now.Sub(e.endedAt).Milliseconds())
		bytes += proto.Size(e.completion)
		completions = append(completions, e.completion)
	}
	return completions
}

// news takes the notes, extensions and output of running code. `isRunning` says that more may come.
func (l *leases) news() (all []*message, isRunning bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var notes []*belfryv1.ProgressNote
	var extensions []*belfryv1.Extension
	var outputs []*belfryv1.Output
	bytes := 0
	for id, e := range l.table {
		if e.state == ended {
			continue
		}
		if isRunning = true; e.state == asked {
			continue
		}
		note, deadline := e.attempt.News()
		if note != e.toldNote && len(notes) < batchItemsMax {
			e.toldNote = note
			notes = append(notes, &belfryv1.ProgressNote{RunId: id, FencingToken: e.token, Text: note})
		}
		if !deadline.Equal(e.toldDeadline) && l.welcome.AttemptMaxMs > 0 && len(extensions) < batchItemsMax {
			e.toldDeadline = deadline
			extensions = append(extensions, &belfryv1.Extension{RunId: id, FencingToken: e.token, ForMs: millisUntil(deadline)})
		}
		waiting := e.readers[:0]
		for _, request := range e.readers {
			if bytes < batchBytesMax && len(outputs) < batchItemsMax {
				position, data := e.attempt.OutputFrom(request.Position)
				if len(data) > 0 || position != request.Position || request.AtOnce {
					bytes += len(data)
					outputs = append(outputs, &belfryv1.Output{RequestId: request.Id, Position: position, Data: data})
					continue
				}
			}
			waiting = append(waiting, request)
		}
		e.readers = waiting
	}
	if extensions != nil {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Extensions{Extensions: &belfryv1.Extensions{Extensions: extensions}}})
	}
	if notes != nil {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Progress{Progress: &belfryv1.Progress{Notes: notes}}})
	}
	if outputs != nil {
		all = append(all, &message{Message: &belfryv1.ExecutorMessage_Outputs{Outputs: &belfryv1.Outputs{Outputs: outputs}}})
	}
	return all, isRunning
}

// take removes one batch from the front of a queue.
func take[T any](queue *[]T) []T {
	count := min(len(*queue), batchItemsMax)
	some := (*queue)[:count:count]
	if *queue = (*queue)[count:]; len(*queue) == 0 {
		*queue = nil
	}
	return some
}
