package nodes

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startCrowd starts the plan's number of clients. Each sends a record now and then, and is sometimes replaced by a new
// one. With logins, one more client has a wrong password.
func startCrowd(r *run) (func() error, error) {
	s, err := r.newStream("crowd", r.size.part(partitions, 8, 6))
	if err != nil {
		return nil, err
	}
	for i := range r.size[clients] {
		p := s.newProducer(fmt.Sprint(i), load.Idempotent)
		own := r.watch(&progress{name: fmt.Sprint("client ", i, " of the crowd"), controller: true}) // for a block of producer ids
		r.write(func(ctx context.Context) {
			for ctx.Err() == nil {
				p.visit(ctx, int32(i%len(s.parts)), own)
			}
		})
	}
	if r.size.on(login) {
		r.write(r.refuseLogins)
	}
	return nil, nil
}

// visit sends a few records with one client.
func (p *producer) visit(ctx context.Context, partition int32, own *progress) {
	p.connect(kgo.MetadataMaxAge(time.Minute), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer p.cl.Close()
	pause := 100*time.Millisecond + time.Duration(p.r.size[clients])*2*time.Millisecond
	for range 1 + p.rnd.IntN(20) {
		if p.r.rest(ctx, pause/2+time.Duration(p.rnd.Int64N(int64(pause)))); ctx.Err() != nil {
			return
		}
		answered := make(chan struct{})
		p.send(partition, func(s history.Send, err error) {
			if p.r.unexpected(own.name, err); err == nil {
				own.mark(s.Invoked)
			}
			close(answered)
		})
		select {
		case <-answered:
		case <-p.r.reading.Done():
		}
	}
}

func (r *run) refuseLogins(ctx context.Context) {
	cl, err := kgo.NewClient(r.options(r.as(appUser, "wrong-"+load.Secret))...)
	if err != nil {
		panic(err) // the options contradict each other
	}
	defer cl.Close()
	r.every(ctx, 300*time.Millisecond, func(ctx context.Context) {
		if cl.Ping(ctx) == nil {
			r.violate("wrong-login: a client with a wrong password got an answer")
		}
	})
}
