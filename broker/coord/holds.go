package coord

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// queueStartsInterval is the longest time between two polls.
	queueStartsInterval = time.Minute
	// holdsRetry is the time between two polls while a coordinator has no answer, and between two failed placements.
	holdsRetry   = 5 * time.Second
	holdsTimeout = 10 * time.Second
	// maxMissedPolls is the number of polls after which an old answer is dropped, so that doctor reports the missing one.
	maxMissedPolls = 10
)

// Holds tells the replicas of this broker which jobs their retention must keep; see package holds.
type Holds struct {
	Broker
	states     *ShareStates
	controller extensions.Transport
	logger     *zap.Logger
	ctx        context.Context
	cancel     context.CancelFunc

	// answers and missed have an element for each partition of __share_group_state. Only poll uses them.
	answers []holds.Answer
	missed  []int
	changed chan struct{} // has an element if the metadata has changed since the last poll
	wanted  chan extensions.HoldRequest
	stored  atomic.Pointer[holds.Stored]

	mu        sync.Mutex // orders the tables that the replicas get
	starts    *holds.Starts
	isStarted bool
}

// NewHolds returns a Holds. The replicas keep all records until Start.
func NewHolds(b Broker, states *ShareStates, controller extensions.Transport, logger *zap.Logger) *Holds {
	h := &Holds{Broker: b, states: states, controller: controller, logger: logger, starts: &holds.Starts{},
		changed: make(chan struct{}, 1), wanted: make(chan extensions.HoldRequest, maxWantedHolds)}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.stored.Store(&holds.Stored{})
	h.publish(func() {})
	return h
}

// Start polls the coordinators until Close. The broker's metadata must have caught up.
func (h *Holds) Start() {
	h.publish(func() { h.isStarted = true })
	go h.run()
	go h.placeWanted()
}

// Close ends the polls.
func (h *Holds) Close() { h.cancel() }

// Apply must be called before clients and replicas see the image.
func (h *Holds) Apply(d *image.Delta, img *image.Image) {
	if d.Configs() == nil {
		return
	}
	old := h.stored.Load()
	next := old.Apply(d.Base().Configs, img.Configs, d.Configs().Changed)
	if next == old {
		return
	}
	h.stored.Store(next)
	h.publish(func() {})
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

func (h *Holds) publish(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
	table := &holds.Table{Starts: h.starts}
	if h.isStarted {
		table.Stored = h.stored.Load()
	}
	h.Replicas.Held.SetTable(table)
}

// Local returns the starts that this broker coordinates.
func (h *Holds) Local() extensions.QueueStarts { return h.states.QueueStarts(h.stored.Load().IsQueue) }

func (h *Holds) run() {
	interval := min(queueStartsInterval, h.Config().Time(prop.LogRetentionCheckIntervalMs, time.Millisecond))
	for {
		img := h.Image()
		isFresh := h.poll(img)
		starts := holds.NewStarts(h.answers)
		h.publish(func() { h.starts = starts })
		pause := interval
		if !starts.IsComplete() {
			pause = min(pause, holdsRetry)
		} else if isFresh {
			h.migrate(img)
		}
		select {
		case <-h.ctx.Done():
			return
		case <-h.changed:
			sleep.For(h.ctx, time.Second) // a new queue stores its offsets meanwhile, and many changes share one poll
		case <-time.After(max(pause, time.Second)):
		}
	}
}

// poll updates the answers, and reports whether all are new. It sends no request in a cluster without queues.
func (h *Holds) poll(img *image.Image) (isFresh bool) {
	askedAt := h.Now().UnixMilli()
	stateTopic := img.Topics.ByName(ids.ShareStateTopic)
	if stateTopic == nil || !h.stored.Load().HasQueues() {
		h.answers, h.missed = []holds.Answer{{AskedAt: askedAt}}, []int{0}
		return true
	}
	if n := len(stateTopic.Partitions); n != len(h.answers) {
		h.answers, h.missed = make([]holds.Answer, n), make([]int, n)
	}
	led := map[ids.NodeID][]int32{}
	for i, p := range stateTopic.Partitions {
		led[p.Leader] = append(led[p.Leader], int32(i))
	}
	var all sync.WaitGroup
	for leader, partitions := range led {
		all.Go(func() {
			answer := h.ask(img.Cluster.Broker(leader), partitions)
			for _, p := range partitions {
				if starts, isLoaded := answer[p]; isLoaded {
					h.answers[p], h.missed[p] = holds.Answer{AskedAt: askedAt, Starts: starts}, 0
				} else if h.missed[p]++; h.missed[p] >= maxMissedPolls {
					h.answers[p].AskedAt = 0
				}
			}
		})
	}
	all.Wait()
	return slices.Max(h.missed) == 0
}

// ask returns what a broker knows about the partitions that it leads, or nil if it does not answer.
func (h *Holds) ask(leader *image.Broker, partitions []int32) extensions.QueueStarts {
	switch {
	case leader == nil:
		return nil
	case leader.ID == h.Node:
		return h.Local()
	case !extensions.Supports(leader.Registration(), extensions.Gregor): // it may stay for long, and keeps no job in its own replicas either
		none := extensions.QueueStarts{}
		for _, p := range partitions {
			none[p] = nil
		}
		return none
	}
	ctx, cancel := context.WithTimeout(h.ctx, holdsTimeout)
	defer cancel()
	to := h.states.Persister.letters.transport(leader.ID, readSummaryVersion)
	answer, _, err := extensions.ListQueueStarts.Send(ctx, to, extensions.None{})
	if err != nil {
		return nil
	}
	return answer
}

// keptMs returns the age up to which a topic keeps the unfinished jobs of a group, or -1 for any age. isHeld means that
// a hold keeps them longer than the topic's other records.
func (b Broker) keptMs(img *image.Image, t *image.Topic, group string) (ms int64, isHeld bool) {
	settings := configs.ResolveDefaults(configs.Topic, b.Config()).Overlay(img.Configs.Topic(t.Name))
	ms = settings.Long(prop.RetentionMs)
	if ms < 0 || !slices.Contains(settings.List(prop.CleanupPolicy), "delete") {
		return -1, false
	}
	for _, h := range b.Replicas.Held.Table().Holders(t.ID, t.Name, holds.SettingsOf(settings)) {
		if h.Queue == group && (h.LimitMs < 0 || h.LimitMs > ms) {
			return h.LimitMs, true
		}
	}
	return ms, false
}
