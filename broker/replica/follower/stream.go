package follower

import (
	"context"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Over a long link a fetcher asks for a stream, in which the leader sends records without waiting for the next request
// (docs/internals/replication.md). The requests are built as always, so they report only what is appended and flushed.
//
// A response names the offset at which each partition was read, and the follower appends only if its log ends there.
// After an error, a truncation, a new epoch or a gap, the follower marks the partition as a probe, and skips its
// earlier responses. The leader then sends one response from the fetch offset, and waits. A throttled replica always
// probes.
//
// A stream belongs to one fetch session, and a new connection begins a new session. Before a login or another kind of
// request, the follower ends the stream and handles its last responses.

// streamState is the part of a fetcher that concerns streams.
type streamState struct {
	open     bool
	used     bool  // a stream was open before, so responses may have been skipped
	requests int64 // the number of the latest request
	handled  int   // responses since then
}

// probeState is the part of a fetchedPartition that concerns streams. A probe makes the leader forget what it has sent ahead,
// and send one response from the fetch offset.
type probeState struct {
	due     bool       // responses are skipped until a request has named the partition
	request int64      // responses to earlier requests are skipped
	until   ids.Offset // each request is a probe up to this offset
}

// markProbes adds the list of probes to a request that names these partitions. A throttled replica must get only what it asks for.
func (f *fetcher) markProbes(req *kmsg.FetchRequest, named []*fetchedPartition) {
	var probes []uint32
	for i, fp := range named {
		isDue := f.stream.used && fp.probe.due
		mustNotStream := f.stream.open && (fp.at.Offset < fp.probe.until || fp.lagUnknown || fp.Throttled())
		if isDue || mustNotStream {
			probes, fp.probe.request = append(probes, uint32(i)), f.stream.requests
			if f.stream.open && fp.failures > 0 {
				req.MaxWaitMillis = 0 // only the first read of a request verifies records that are fetched repeatedly
			}
		}
		fp.probe.due = false
	}
	if probes != nil {
		extensions.ProbesTag.Set(&req.UnknownTags, probes)
	}
}

// handleStreamed processes a response to the request with the given number.
func (f *fetcher) handleStreamed(resp *kmsg.FetchResponse, request int64) {
	f.stream.handled++
	starts, tagged := extensions.ReadOffsetsTag.Get(&resp.UnknownTags)
	if partitions, _ := measure(resp); f.epoch == 0 || resp.ErrorCode != 0 || !tagged || len(starts) != partitions {
		f.endSession()
		return
	}
	f.handlePartitions(resp, func(i int, fp *fetchedPartition, r *kmsg.FetchResponseTopicPartition) bool {
		if fp.probe.due || request < fp.probe.request {
			return false
		}
		// A log accepts gaps, so only this check keeps records from being left out. The leader continues at a higher
		// offset after compacted or damaged batches.
		if len(r.RecordBatches) > 0 && starts[i] != fp.at.Offset {
			fp.probe.due, fp.probe.until, f.named[fp.key] = true, ids.Offset(r.HighWatermark), fp
			return false
		}
		return true
	})
}

// measure returns the number of partitions in a response, and the size of their records.
func measure(resp *kmsg.FetchResponse) (partitions, bytes int) {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			partitions, bytes = partitions+1, bytes+len(resp.Topics[i].Partitions[j].RecordBatches)
		}
	}
	return partitions, bytes
}

// streamer returns the connection if it allows a stream, and otherwise nil.
func (l *fetchLoop) streamer() *conn.Exchange {
	if x, ok := l.peer.(*conn.Exchange); ok && x.MayStream() {
		return x
	}
	return nil
}

// observe updates the estimate of the link after a response.
func (l *fetchLoop) observe(resp *kmsg.FetchResponse) {
	now := l.m.Monotonic()
	_, bytes := measure(resp)
	l.link.count(now, bytes)
	if x := l.streamer(); x != nil {
		l.link.observe(now, x.ResponseTime(), bytes)
		l.observeShortest(x.ResponseTime())
	}
}

func (l *fetchLoop) observeShortest(responseTime time.Duration) {
	l.shortest.Store(min(l.shortest.Load(), int64(responseTime)))
	if l.catchUp {
		l.shared.observe(responseTime)
	}
}

// isFar reports whether the link is long enough for a stream.
func (l *fetchLoop) isFar() bool {
	if l.catchUp {
		return l.shared.isFar()
	}
	return l.link.roundTrip() >= farRoundTrip
}

// wantsStream reports whether the next request belongs into a stream. Only incremental fetches do.
func (l *fetchLoop) wantsStream() bool {
	return l.isFar() && l.epoch != 0 && len(l.moved)+len(l.outOfRange) == 0 && l.streamer() != nil
}

// runStream fetches in a stream while wantsStream is true.
func (l *fetchLoop) runStream() error {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	s := l.peer.(*conn.Exchange).Stream(ctx)
	l.stream.open, l.stream.used = true, true
	defer func() { l.stream.open = false }()
	for version := l.m.fetchRequest().Version; l.wantsStream(); {
		handled := l.stream.handled
		req, _ := l.prepare()
		if req == nil || req.Version != version {
			l.endSession()
			break
		}
		if err := l.streamStep(s, req, handled); err != nil {
			return err
		}
	}
	err := s.End()
	for err == nil {
		err = l.receive(s, nil)
	}
	if err != io.EOF {
		return err
	}
	return l.resolve(l.ctx, l.peer)
}

// streamStep sends a request, and handles all responses that arrive together, so that they share one flush.
func (l *fetchLoop) streamStep(s *conn.Stream, req *kmsg.FetchRequest, handled int) error {
	wake := l.wake
	if handled == 0 {
		// Each request ends the previous one, and restarts the timeouts. So further wake-ups wait for a response, except
		// for the few of cold partitions.
		if req.MaxWaitMillis = 0; !l.cold.busy() {
			wake = nil
		}
	}
	fetchers := 1
	if l.catchUp {
		fetchers = l.shared.fetcherCount()
	}
	extensions.StreamTag.Set(&req.UnknownTags, l.link.flow(handled, fetchers))
	l.nextEpoch(l.session)
	err := s.Send(req)
	if err == nil {
		err = l.receive(s, wake)
	}
	for n := s.Buffered(); n > 0 && err == nil; n-- {
		err = l.receive(s, nil)
	}
	return err
}

func (l *fetchLoop) receive(s *conn.Stream, wake <-chan struct{}) error {
	resp, later, err := s.Receive(wake)
	if fetched, ok := resp.(*kmsg.FetchResponse); ok && err == nil {
		defer l.workedSince(l.m.Tasks.Now())
		l.outage.end(l.m)
		l.observe(fetched)
		l.handleStreamed(fetched, l.stream.requests-later)
	}
	return err
}
