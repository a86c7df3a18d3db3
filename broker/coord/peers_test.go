package coord

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// forgettablePeer answers after a millisecond, until a firewall has forgotten its connection.
type forgettablePeer struct {
	Peer
	forgotten, closed bool
}

func (p *forgettablePeer) Done() <-chan struct{} { return nil }
func (p *forgettablePeer) Close() error          { p.closed = true; return nil }

func (p *forgettablePeer) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	if time.Sleep(time.Millisecond); p.forgotten {
		return nil, context.DeadlineExceeded
	}
	return nil, nil
}

func TestForgottenConnectionsCostOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed := make(chan *forgettablePeer, 4)
		p := newPeers(func(context.Context, ids.NodeID) (Peer, error) {
			peer := &forgettablePeer{}
			dialed <- peer
			return peer, nil
		})
		var requests sync.WaitGroup
		for i := range int32(3) {
			requests.Go(func() { _, _ = p.do(t.Context(), 1, nil, ids.TopicPartition{Partition: i}) })
		}
		requests.Wait()
		old := []*forgettablePeer{<-dialed, <-dialed, <-dialed}
		for _, peer := range old {
			peer.forgotten = true
		}
		_, first := p.do(t.Context(), 1, nil)
		_, second := p.do(t.Context(), 1, nil)
		if !errors.Is(first, context.DeadlineExceeded) || second != nil || !old[0].closed || !old[1].closed || !old[2].closed {
			t.Errorf("the requests end with %v and %v; the old connections are %v, %v and %v", first, second, old[0], old[1], old[2])
		}
	})
}

func TestOpenConnectionServesWhileNoNewOneWorks(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			only := &forgettablePeer{}
			p := newPeers(func(ctx context.Context, _ ids.NodeID) (Peer, error) {
				if !CanDoWithout(ctx) {
					return only, nil
				}
				if hangs {
					<-ctx.Done()
				}
				return nil, errors.New("no such host")
			})
			defer p.close()
			_, _ = p.use(t.Context(), 1, nil, func(Peer) (kmsg.Response, error) { return nil, conn.ErrUnanswered })
			var requests sync.WaitGroup
			for i := range int32(3) {
				requests.Go(func() {
					if _, err := p.do(t.Context(), 1, nil, ids.TopicPartition{Partition: i}); err != nil {
						t.Errorf("request %d: %v", i, err)
					}
				})
			}
			if requests.Wait(); only.closed {
				t.Error("the only connection was closed")
			}
		})
	}
}
