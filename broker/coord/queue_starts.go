package coord

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// queueStartsInterval is the longest time between two polls.
	queueStartsInterval = time.Minute
	// queueStartsRetry is the time between two polls while a coordinator has never answered.
	queueStartsRetry   = 5 * time.Second
	queueStartsTimeout = 10 * time.Second
)

// isQueue reports whether a group with these settings is a queue. Each group from gregor share create has such a key.
func isQueue(own map[string]string) bool {
	for key := range own {
		if strings.HasPrefix(key, "gregor.share.") {
			return true
		}
	}
	return false
}

func queuesIn(img *image.Image) map[string]bool {
	queues := map[string]bool{}
	img.Configs.EachOf(image.GroupResource, func(group string, own map[string]string) {
		if isQueue(own) {
			queues[group] = true
		}
	})
	return queues
}

// QueueStarts tells the replicas of this broker which jobs are unfinished; see package holds.
type QueueStarts struct {
	Broker
	states  *ShareStates
	answers extensions.QueueStarts // the last one for each partition; only poll uses it
	byTopic atomic.Pointer[QueuesByTopic]
	ctx     context.Context
	cancel  context.CancelFunc
}

// QueuesByTopic has the names of the queues that read each topic.
type QueuesByTopic map[ids.TopicID]map[string]bool

// ByTopic returns the queues of the last poll. The caller must not change the result.
func (q *QueueStarts) ByTopic() QueuesByTopic { return *q.byTopic.Load() }

func (q *QueueStarts) publishQueues() {
	byTopic := QueuesByTopic{}
	for _, starts := range q.answers {
		for _, s := range starts {
			if byTopic[s.TopicID] == nil {
				byTopic[s.TopicID] = map[string]bool{}
			}
			byTopic[s.TopicID][s.Group] = true
		}
	}
	q.byTopic.Store(&byTopic)
}

// NewQueueStarts returns a QueueStarts. The replicas keep all records until the first poll.
func NewQueueStarts(b Broker, states *ShareStates) *QueueStarts {
	q := &QueueStarts{Broker: b, states: states, answers: extensions.QueueStarts{}}
	q.ctx, q.cancel = context.WithCancel(context.Background())
	q.publishQueues()
	b.Replicas.Held.SetTable(holds.Incomplete)
	return q
}

// Start polls the coordinators until Close. The broker's metadata must have caught up.
func (q *QueueStarts) Start() { go q.run() }

// Close ends the polls.
func (q *QueueStarts) Close() { q.cancel() }

// Local returns the starts that this broker coordinates.
func (q *QueueStarts) Local() extensions.QueueStarts {
	queues := queuesIn(q.Image())
	return q.states.QueueStarts(func(group string) bool { return queues[group] })
}

func (q *QueueStarts) run() {
	interval := min(queueStartsInterval, q.Config().Time(prop.LogRetentionCheckIntervalMs, time.Millisecond))
	for {
		table, pause := q.poll(), max(interval, time.Second)
		q.Replicas.Held.SetTable(table)
		q.publishQueues()
		if table == holds.Incomplete {
			pause = min(pause, queueStartsRetry)
		}
		select {
		case <-q.ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// poll sends no request in a cluster without queues.
func (q *QueueStarts) poll() *holds.Table {
	img := q.Image()
	queues, stateTopic := queuesIn(img), img.Topics.ByName(ids.ShareStateTopic)
	if len(queues) == 0 || stateTopic == nil {
		clear(q.answers)
		return &holds.Table{}
	}
	led := map[ids.NodeID][]int32{}
	for i, p := range stateTopic.Partitions {
		led[p.Leader] = append(led[p.Leader], int32(i))
	}
	delete(led, ids.NoNode)
	var mu sync.Mutex
	var all sync.WaitGroup
	for leader, partitions := range led {
		all.Go(func() {
			answer := q.ask(leader, partitions)
			mu.Lock()
			defer mu.Unlock()
			for _, p := range partitions {
				if starts, isLoaded := answer[p]; isLoaded {
					q.answers[p] = starts
				}
			}
		})
	}
	all.Wait()
	return holds.New(q.answers, len(stateTopic.Partitions), func(group string) bool { return queues[group] })
}

// ask returns what a broker knows about the partitions that it leads, or nil if it does not answer.
func (q *QueueStarts) ask(leader ids.NodeID, partitions []int32) extensions.QueueStarts {
	if leader == q.Node {
		return q.Local()
	}
	ctx, cancel := context.WithTimeout(q.ctx, queueStartsTimeout)
	defer cancel()
	to := q.states.Persister.letters.transport(leader, readSummaryVersion)
	answer, knowsCall, err := extensions.ListQueueStarts.Send(ctx, to, extensions.None{})
	if err != nil {
		return nil
	}
	if !knowsCall { // such a broker may stay for long, and keeps no job in its own replicas either
		answer = extensions.QueueStarts{}
		for _, p := range partitions {
			answer[p] = nil
		}
	}
	return answer
}
