package active

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
)

func TestRepliesWaitOnlyForAHealthyBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{})
		p := newLocalPublisher(func(*image.Delta, *image.Image) { <-disk })
		go p.run()
		var replies atomic.Int32
		reply := p.hold(func(kmsg.Response, error) { replies.Add(1) })
		expect := func(when string, want int32) {
			t.Helper()
			if synctest.Wait(); replies.Swap(0) != want {
				t.Errorf("%s: want %d replies", when, want)
			}
		}
		p.enqueue(nil, nil)
		reply(&kmsg.CreateTopicsResponse{}, nil)
		expect("before the broker has the change", 0)
		reply(&kmsg.BrokerHeartbeatResponse{}, nil)
		expect("a heartbeat", 1)
		time.Sleep(maxLocalDelay / 2)
		disk <- struct{}{}
		expect("after the broker has the change", 1)

		p.enqueue(nil, nil)
		reply(&kmsg.CreateTopicsResponse{}, nil)
		time.Sleep(maxLocalDelay - time.Millisecond)
		expect("before the change is overdue", 0)
		time.Sleep(time.Millisecond)
		expect("when the change is overdue", 1)
		p.enqueue(nil, nil)
		reply(&kmsg.CreateTopicsResponse{}, nil)
		expect("while the broker hangs", 1)

		p.close()
		disk <- struct{}{}
		<-p.done
		expect("at the end", 0)
	})
}
