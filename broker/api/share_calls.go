package api

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Holds is implemented by *coord.Holds.
type Holds interface {
	Local() extensions.QueueStarts
	Lacking(group string, topics []ids.TopicID) []ids.TopicID
	Place(group string, topics []ids.TopicID) error
	Want(group string, topic ids.TopicID)
}

// serveShareCalls registers the calls that brokers send each other about queues.
func serveShareCalls(p *Parts) {
	Serve(p.Calls, claims.Call, func(in Incoming[claims.Request, claims.Reply]) {
		p.Claims(in.Asked, in.Answer)
	})
	Serve(p.Calls, extensions.PauseMember, func(in Incoming[extensions.Pause, bool]) {
		isFree := p.ShareGroups.Pause(in.Asked)
		in.Answer(!isFree)
	})
	Serve(p.Calls, extensions.ReportProgress, func(in Incoming[extensions.ProgressReport, extensions.None]) {
		p.ShareGroups.Progressed(in.Asked.Progress)
		in.Answer(extensions.None{})
	})
	Serve(p.Calls, extensions.ReportWorkers, func(in Incoming[extensions.WorkersReport, []string]) {
		p.Groups.ShareWorkers(in.Asked.Workers, in.Answer)
	})
	Serve(p.Calls, extensions.ListQueueStarts, func(in Incoming[extensions.None, extensions.QueueStarts]) {
		in.Answer(p.Holds.Local())
	})
	type reminder = Incoming[extensions.WaitingLetters, extensions.None]
	ServeWith(p.Calls, extensions.ResumeLetters, CallHandler[extensions.WaitingLetters, extensions.None]{
		Handle: func(in reminder) {
			resumeDeadLetters(p, in.Asked)
			in.Answer(extensions.None{})
		},
		Refuse: func(in reminder, _ *kerr.Error) { readSummaries(in.Call, in.Asked, refusedShareStates{}) },
	})
}
