package active

import (
	"sync"

	"github.com/gregorbroker/gregor/controller/image"
)

// publisher calls the publishers on its own goroutine, so that a slow publisher does not delay
// commits.
type publisher struct {
	to     []image.Publisher
	wakeup chan struct{} // buffer of one
	done   chan struct{}

	mu     sync.Mutex // guards the fields below; no other lock is acquired while mu is held
	queue  []publication
	closed bool
}

func newPublisher(to []image.Publisher) *publisher {
	return &publisher{to: to, wakeup: make(chan struct{}, 1), done: make(chan struct{})}
}

// enqueue adds a publication to the queue and never blocks. The queue has no size limit. It needs
// little memory, because its images share most of their data.
func (p *publisher) enqueue(x publication) {
	p.mu.Lock()
	p.queue = append(p.queue, x)
	p.mu.Unlock()
	wake(p.wakeup)
}

// wake signals a channel with a buffer of one, unless a signal is pending.
func wake(wakeup chan<- struct{}) {
	select {
	case wakeup <- struct{}{}:
	default:
	}
}

func (p *publisher) run() {
	defer close(p.done)
	for range p.wakeup {
		p.mu.Lock()
		queue, closed := p.queue, p.closed
		p.queue = nil
		p.mu.Unlock()
		for _, x := range queue {
			p.publish(x)
		}
		if closed {
			return
		}
	}
}

func (p *publisher) publish(x publication) {
	if x.delta != nil {
		for _, f := range p.to {
			f(x.delta, x.image)
		}
	}
	for _, reply := range x.replies {
		reply()
	}
}

// close publishes the queued publications and then ends the goroutine.
func (p *publisher) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	wake(p.wakeup)
	<-p.done
}
