package tier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// env is what all parts of a Manager share. No part refers to the Manager.
type env struct {
	o       Options
	ctx     context.Context // ends in Manager.Stop
	stop    context.CancelFunc
	workers sync.WaitGroup

	// mu guards the fields below, and the state of all parts, tasks, jobs and shards. There is one lock because a
	// decision needs a task and its catalog at the same moment. Replicas call Manager.Changed with their locks, so no
	// method of a replica is called with mu, except those that return its id.
	mu       sync.Mutex
	pools    pools
	health   health
	counters counters
}

func newEnv(o Options) *env {
	e := &env{o: o, counters: counters{"": {}}}
	e.ctx, e.stop = context.WithCancel(context.Background())
	e.pools = newPools(e)
	e.health = newHealth(e)
	return e
}

// spawn starts a goroutine for which Manager.Stop waits. The caller holds mu.
func (e *env) spawn(f func()) {
	if e.ctx.Err() == nil {
		e.workers.Go(f)
	}
}

func (e *env) nowMs() int64 { return e.o.Now().UnixMilli() }

func (e *env) interval() time.Duration {
	return e.o.Config().Time(prop.RemoteLogManagerTaskIntervalMs, time.Millisecond)
}

func (e *env) orphanAge() time.Duration {
	return e.o.Config().Time(prop.GregorRemoteStorageOrphanAgeMs, time.Millisecond)
}

func (e *env) topicConfig(img *image.Image, topic string) *configs.Values {
	return configs.ResolveDefaults(configs.Topic, e.o.Config()).Overlay(img.Configs.Topic(topic))
}

// currentImage returns an image that the replicas have applied, with all changes that were committed before the call.
func (e *env) currentImage(ctx context.Context) (*image.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	end, err := replica.MetadataEnd(ctx, e.o.Controller)
	// A broker that may not ask for the end relies on its heartbeats.
	if err == nil && end == 0 && !e.o.Replicas.HasLease() {
		err = errors.New("no heartbeat was answered")
	}
	for attempt := 1; err == nil; attempt++ {
		if img := e.o.Applied(); img.Provenance.Last.Offset+1 >= end {
			return img, nil
		}
		sleep.For(ctx, backoff.Delay(time.Millisecond, longestPause, attempt))
		err = ctx.Err()
	}
	return nil, fmt.Errorf("%w: %w", errController, err)
}
