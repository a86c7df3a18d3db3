package consume

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// OneFetchPerPoll returns the option for a member of a share group that must lock no records beyond those of its polls.
// It needs kgo.ShareMaxRecordsStrict, and each poll must last until it has records.
//
// kgo starts a fetch whenever a poll is active and no fetch is buffered. That is also true for a moment after a poll
// has taken its records. The end of any poll clears kgo's flag for an active poll, so an empty poll runs before
// the records are handed over.
func OneFetchPerPoll() kgo.Opt { return kgo.WithHooks(&fetchGate{}) }

type fetchGate struct {
	cl       *kgo.Client
	buffered atomic.Int64
}

// OnNewClient implements kgo.HookNewClient.
func (g *fetchGate) OnNewClient(cl *kgo.Client) { g.cl = cl }

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered.
func (g *fetchGate) OnFetchRecordBuffered(*kgo.Record) {
	if g.buffered.Add(1) == 1 {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		g.cl.PollFetches(ended) // finds no records, because only one fetch runs at a time
	}
}

// OnFetchRecordUnbuffered implements kgo.HookFetchRecordUnbuffered.
func (g *fetchGate) OnFetchRecordUnbuffered(*kgo.Record, bool) { g.buffered.Add(-1) }
