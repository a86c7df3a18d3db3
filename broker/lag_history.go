package broker

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// keptLagRounds covers the 90 s from which the tools compute a trend.
const keptLagRounds = 9

// topicLag is the lag of a group in all partitions of a topic.
type topicLag struct {
	topic   string
	records int64
}

// lagRound has the lags of all running groups at one time. It does not change once it is in a lagHistory.
type lagRound struct {
	ms     int64 // of monotonicMs
	groups map[string][]topicLag
}

// lagHistory stores the latest rounds. It is safe for concurrent use.
type lagHistory struct {
	mu     sync.Mutex
	rounds []lagRound // the oldest first
}

func (h *lagHistory) add(round lagRound) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rounds = append(slices.Clone(h.rounds[max(len(h.rounds)+1-keptLagRounds, 0):]), round)
}

// of returns the samples of a group, the oldest first. They begin after the last round that lacks the group, because
// the lag from before a pause says nothing about the present pace.
func (h *lagHistory) of(group string, nowMs int64, isVisible func(topic string) bool) (samples []extensions.LagSample) {
	h.mu.Lock()
	rounds := h.rounds
	h.mu.Unlock()
	for _, round := range rounds {
		lags, wasRunning := round.groups[group]
		if !wasRunning {
			samples = nil
			continue
		}
		sample := extensions.LagSample{AgoMs: nowMs - round.ms, Lags: map[string]int64{}}
		for _, l := range lags {
			if isVisible(l.topic) {
				sample.Lags[l.topic] = l.records
			}
		}
		samples = append(samples, sample)
	}
	return samples
}
