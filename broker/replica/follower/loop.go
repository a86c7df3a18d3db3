package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// fetchLoop sends the requests of a fetcher, from one goroutine.
type fetchLoop struct {
	*fetcher
	ctx      context.Context
	cancel   context.CancelFunc
	wake     chan struct{} // capacity 1
	link     linkEstimate
	shortest atomic.Int64 // response time of the connection, in ns; see sharedLink.roundTrip
	outage   outage
	load     fetcherLoad
	sentAt   int64    // when the latest request or attempt to connect began, in ms
	shared   linkUser // only in a catch-up fetcher

	peerMu bubble.Mutex
	peer   replica.Peer // nil while there is no connection
}

func newFetchLoop(m *Manager, leader ids.NodeID) *fetchLoop {
	l := &fetchLoop{fetcher: newFetcher(m, leader), wake: make(chan struct{}, 1)}
	l.shortest.Store(math.MaxInt64)
	l.load.begin(m.Tasks.Now())
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// wakeUp makes the loop apply added and removed partitions at once. It interrupts a fetch
// that waits at the leader.
func (l *fetchLoop) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
	l.peerMu.Lock()
	peer := l.peer
	l.peerMu.Unlock()
	if peer != nil {
		peer.Hurry()
	}
}

// connected reports whether the loop has a connection to the leader.
func (l *fetchLoop) connected() bool {
	l.peerMu.Lock()
	defer l.peerMu.Unlock()
	return l.peer != nil
}

// run sends fetch requests until the loop is cancelled. It starts when this process is registered with
// the controller. Until then another process may be registered with the same broker id, and the leader
// would mistake the progress of this process for that of the other process.
func (l *fetchLoop) run() {
	defer l.cancel()
	defer l.disconnect()
	l.m.Tasks.Sleep(l.ctx.Done(), l.m.CaughtUp, 0)
	defer l.outage.close(l.m)
	inARow := 0
	for l.ctx.Err() == nil {
		var err error
		l.sentAt = l.m.Monotonic()
		if inARow > 0 {
			// The next request names all partitions. Building it for each attempt to reach a dead leader would take
			// the CPU that the failover needs.
			_, err = l.connect()
		}
		if l.wantsStream() {
			err = l.runStream()
		} else if err == nil {
			req, wait := l.prepare()
			if req == nil {
				l.sleep(wait)
				continue
			}
			err = l.exchange(req)
		}
		if err == nil {
			inARow = 0
			l.outage.end(l.m)
			continue
		}
		l.disconnect()
		l.endSession()
		if l.ctx.Err() != nil {
			return
		}
		inARow++
		delay, isLongest := l.m.fetchBackoff(inARow)
		l.outage.failed(l.m, l.leader, l.sentAt, isLongest, err)
		l.sleep(delay)
	}
}

// prepare is like nextRequest, and also starts the work that runs beside the requests.
func (l *fetchLoop) prepare() (*kmsg.FetchRequest, time.Duration) {
	defer l.workedSince(l.m.Tasks.Now())
	req, wait := l.nextRequest(l.m.Monotonic())
	if req != nil && l.link.unmeasured {
		req.MaxWaitMillis, l.link.unmeasured = 0, false
	}
	if req != nil && l.catchUp {
		req.MaxBytes = l.link.responseBytes(req.MaxBytes, l.shared.fetcherCount())
	}
	l.saveStarts(l.wakeUp)
	l.startCold(l.wakeUp)
	l.sentAt = l.m.Monotonic()
	return req, wait
}

// sleep waits until wakeUp is called. If d is not 0, it waits for at most d.
func (l *fetchLoop) sleep(d time.Duration) { l.m.Tasks.Sleep(l.ctx.Done(), l.wake, d) }

func (l *fetchLoop) disconnect() {
	l.peerMu.Lock()
	peer := l.peer
	l.peer = nil
	l.peerMu.Unlock()
	if peer != nil {
		_ = peer.Close()
	}
}

// connect returns the connection to the leader. It opens one if there is none.
func (l *fetchLoop) connect() (replica.Peer, error) {
	if l.peer != nil { // no lock is needed, because only this goroutine changes l.peer
		return l.peer, nil
	}
	ctx, cancel := context.WithTimeout(l.ctx, time.Duration(l.m.Config().Int(prop.ReplicaSocketTimeoutMs))*time.Millisecond)
	defer cancel()
	peer, err := l.m.DialBroker(ctx, l.leader)
	if err != nil {
		return nil, err
	}
	if x, ok := peer.(*conn.Exchange); ok {
		x.OnOverdue(l.reportSilence)
	}
	l.peerMu.Lock()
	l.peer = peer
	l.peerMu.Unlock()
	l.link, l.stream.used = linkEstimate{}, false
	if x := l.streamer(); x != nil {
		l.link = newLinkEstimate(l.m.Monotonic(), x.ResponseTime())
		l.shortest.Store(math.MaxInt64)
		l.observeShortest(x.ResponseTime())
	}
	return peer, nil
}

// reportSilence is called by another goroutine while the loop waits for a response that is overdue.
func (l *fetchLoop) reportSilence(silent time.Duration) {
	l.outage.failed(l.m, l.leader, l.m.Monotonic()-silent.Milliseconds(), false, conn.ErrSilent)
}

// exchange sends a fetch request and handles the response. That has no time limit, because a response may be too large for
// any: the connection ends when it is silent and another one works.
func (l *fetchLoop) exchange(req *kmsg.FetchRequest) error {
	peer, err := l.connect()
	if err != nil {
		return err
	}
	resp, err := l.fetch(peer, req)
	if err != nil {
		return err
	}
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return errors.New("fetch: the response has the wrong type")
	}
	if transferred, ok := peer.(*conn.Exchange); ok {
		l.load.add(transferred.TransferTime())
	}
	defer l.workedSince(l.m.Tasks.Now())
	l.observe(fetched)
	if err := l.handle(fetched); err != nil {
		l.m.Log.Debug("The leader refused the fetch session; starting a new one", zap.Int32("leader", int32(l.leader)), zap.Error(err))
	}
	return l.resolve(l.ctx, peer)
}

// fetch sends a request and waits for its response.
func (l *fetchLoop) fetch(peer replica.Peer, req *kmsg.FetchRequest) (kmsg.Response, error) {
	// Apache Kafka reads its disk during the transfer, so that time would say nothing about the link.
	x := l.streamer()
	if !l.catchUp || x == nil {
		return peer.Do(l.ctx, req)
	}
	if pause := l.shared.pause(); pause > 0 {
		l.sleep(pause)
	}
	return l.shared.fetch(l.ctx, x, req)
}

// resolve asks the leader where the partitions continue whose fetch offset it does not have.
func (l *fetchLoop) resolve(ctx context.Context, peer replica.Peer) error {
	if len(l.moved) > 0 {
		if err := l.resolveMoved(ctx, peer); err != nil {
			return err
		}
	}
	if len(l.outOfRange) > 0 {
		return l.resolveOutOfRange(ctx, peer)
	}
	return nil
}

// resolveOutOfRange handles partitions whose fetch offset lies outside the leader's log. After an
// unclean election the leader's log may end before the fetch offset. The local log is then truncated.
// If the leader's log starts after the fetch offset, the local log is restarted at the leader's log
// start.
func (l *fetchLoop) resolveOutOfRange(ctx context.Context, peer replica.Peer) error {
	list := l.outOfRange
	l.outOfRange = nil
	ends, err := l.listOffsets(ctx, peer, list, replica.Latest)
	if err != nil {
		return err
	}
	starts, err := l.listOffsets(ctx, peer, list, replica.Earliest)
	if err != nil {
		return err
	}
	for _, fp := range list {
		end, start := ends[fp.key], starts[fp.key]
		if end.err == nil {
			end.err = start.err
		}
		at, err := fp.at, end.err
		switch {
		case err != nil:
		case end.offset < fp.at.Offset:
			at, err = fp.TruncateToEnd(end.offset)
		case start.offset > fp.at.Offset, start.offset == fp.at.Offset && fp.at.LastEpoch > fp.Epoch:
			at, err = fp.RestartAt(start.offset)
		case fp.at.LastEpoch > fp.Epoch:
			err = cmp.Or(fp.DropImpossibleBatch(), fmt.Errorf("the local log ends in leader epoch %d, "+
				"but the leader is only at epoch %d: "+
				"if the leader has all records, stop this broker and remove the partition's directory",
				fp.at.LastEpoch, fp.Epoch))
		}
		if err != nil {
			l.retryLater(fp, err)
			continue
		}
		l.continueAt(fp, at)
	}
	return nil
}

// leaderOffset is the result of ListOffsets for one partition.
type leaderOffset struct {
	offset ids.Offset
	epoch  ids.LeaderEpoch
	err    error
}

var errNotInResponse = errors.New("the leader's response is missing the partition")

// listOffsets asks the leader for one offset of each partition. The last parameter is one of the special
// timestamps.
func (l *fetchLoop) listOffsets(ctx context.Context, peer replica.Peer, list []*fetchedPartition, which int64) (map[partitionKey]leaderOffset, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, int32(l.m.Node)
	switch which {
	case replica.EarliestLocal:
		req.Version = 8
	case replica.EarliestPending:
		req.Version = 11
	}
	names := map[string]ids.TopicID{}
	out := map[partitionKey]leaderOffset{}
	for _, fp := range list {
		names[fp.Partition.TP().Topic] = fp.key.topic
		out[fp.key] = leaderOffset{err: errNotInResponse}
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = fp.Partition.TP().Topic
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = fp.key.partition, int32(fp.Epoch), which
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	resp, err := peer.Do(ctx, req)
	if errors.Is(err, kerr.UnsupportedVersion) { // the other partitions of this leader go on
		for key := range out {
			out[key] = leaderOffset{err: err}
		}
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	answer, ok := resp.(*kmsg.ListOffsetsResponse)
	if !ok {
		return nil, errors.New("list offsets: the response has the wrong type")
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			out[partitionKey{names[t.Topic], p.Partition}] = leaderOffset{ids.Offset(p.Offset), ids.LeaderEpoch(p.LeaderEpoch), kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return out, nil
}
