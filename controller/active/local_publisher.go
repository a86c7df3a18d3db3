package active

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
)

const (
	// maxLocalDelay is how long after its commit a change may delay the replies to clients.
	maxLocalDelay = time.Second
	// localCloseTimeout is how long Close waits for Options.Local.
	localCloseTimeout = 10 * time.Second
)

// localPublisher calls Options.Local on its own goroutine, because that function may wait for a disk
// indefinitely. It holds the reply to a client until the earlier changes are applied, or until the
// oldest of them has waited for maxLocalDelay.
type localPublisher struct {
	apply  image.Publisher
	wakeup chan struct{} // buffer of one
	done   chan struct{}

	mu     sync.Mutex     // guards the fields below; no other lock is acquired while mu is held
	queue  []*localChange // oldest first; a change is removed after it was applied
	timer  *time.Timer    // releases the held replies; nil while none is held
	closed bool
}

// localChange is a committed change, with the replies that wait for it.
type localChange struct {
	delta   *image.Delta
	image   *image.Image
	queued  time.Time
	replies []func()
}

func newLocalPublisher(apply image.Publisher) *localPublisher {
	if apply == nil {
		apply = func(*image.Delta, *image.Image) {}
	}
	return &localPublisher{apply: apply, wakeup: make(chan struct{}, 1), done: make(chan struct{})}
}

// enqueue is an image.Publisher that never blocks.
func (p *localPublisher) enqueue(d *image.Delta, img *image.Image) {
	p.mu.Lock()
	p.queue = append(p.queue, &localChange{delta: d, image: img, queued: time.Now()})
	p.mu.Unlock()
	wake(p.wakeup)
}

// hold returns a Reply that passes the responses for clients on when the queued changes are applied.
// Other nodes do not read this node's image, so their responses are passed on at once.
func (p *localPublisher) hold(reply Reply) Reply {
	return func(resp kmsg.Response, err error) {
		if err != nil || isForNode(resp) || !p.tryHold(func() { reply(resp, nil) }) {
			reply(resp, err)
		}
	}
}

func isForNode(resp kmsg.Response) bool {
	switch resp.(type) {
	case *kmsg.BrokerHeartbeatResponse, *kmsg.BrokerRegistrationResponse, *kmsg.ControllerRegistrationResponse,
		*kmsg.AlterPartitionResponse, *kmsg.AssignReplicasToDirsResponse, *kmsg.AllocateProducerIDsResponse:
		return true
	}
	return false
}

// tryHold adds a reply to the latest change. It returns false if all changes are applied, or if one is overdue.
func (p *localPublisher) tryHold(reply func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 || p.timeLeft() <= 0 {
		return false
	}
	last := p.queue[len(p.queue)-1]
	last.replies = append(last.replies, reply)
	if p.timer == nil {
		p.timer = time.AfterFunc(p.timeLeft(), p.releaseOverdue)
	}
	return true
}

// timeLeft returns the time until the oldest change is overdue. Callers hold mu, and the queue is not empty.
func (p *localPublisher) timeLeft() time.Duration {
	return maxLocalDelay - time.Since(p.queue[0].queued)
}

// releaseOverdue sends all held replies if the oldest change is overdue. Otherwise it starts the timer again.
func (p *localPublisher) releaseOverdue() {
	var replies []func()
	p.mu.Lock()
	p.timer = nil
	if len(p.queue) > 0 && p.timeLeft() > 0 {
		p.timer = time.AfterFunc(p.timeLeft(), p.releaseOverdue)
	} else {
		for _, c := range p.queue {
			replies, c.replies = append(replies, c.replies...), nil
		}
	}
	p.mu.Unlock()
	for _, reply := range replies {
		reply()
	}
}

func (p *localPublisher) run() {
	defer close(p.done)
	for {
		switch c, closed := p.oldest(); {
		case c != nil:
			p.apply(c.delta, c.image)
			for _, reply := range p.removeOldest() {
				reply()
			}
		case closed:
			return
		default:
			<-p.wakeup
		}
	}
}

func (p *localPublisher) oldest() (c *localChange, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) > 0 {
		c = p.queue[0]
	}
	return c, p.closed
}

// removeOldest removes the change that was applied, and returns its replies.
func (p *localPublisher) removeOldest() []func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.queue[0]
	p.queue[0], p.queue = nil, p.queue[1:]
	return c.replies
}

// close waits until the queued changes are applied. After localCloseTimeout it drops those that have not begun.
func (p *localPublisher) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	wake(p.wakeup)
	select {
	case <-p.done:
	case <-time.After(localCloseTimeout):
		p.releaseOverdue()
		p.mu.Lock()
		p.queue = p.queue[:min(1, len(p.queue))]
		p.mu.Unlock()
	}
}
