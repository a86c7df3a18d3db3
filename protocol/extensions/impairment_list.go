package extensions

import (
	"encoding/json"
	"hash/fnv"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// ImpairmentList is an immutable list of all impaired brokers. It is safe for concurrent use, and its zero value is
// empty. The list names each broken link, which takes 80 kB for two zones of 100 brokers. A heartbeat therefore
// contains the digest of the broker's list, and the controller sends only a different one.
type ImpairmentList struct {
	All []Impairment

	once    sync.Once
	encoded []byte
	digest  uint64
}

// Digest returns the FNV-1a hash of the list's JSON, or 0 for an empty list.
func (l *ImpairmentList) Digest() uint64 {
	l.once.Do(func() {
		if len(l.All) > 0 {
			l.encoded, _ = json.Marshal(l.All) // numbers cannot fail
			h := fnv.New64a()
			h.Write(l.encoded)
			l.digest = h.Sum64()
		}
	})
	return l.digest
}

// Answer adds ImpairmentsTag to the response to a heartbeat, unless it would be empty. The parameter `known` is
// HealthReport.Known of that heartbeat.
func (l *ImpairmentList) Answer(tags *kmsg.Tags, broker ids.NodeID, known uint64, awaited []ids.NodeID) {
	entries := l.All
	switch {
	case len(entries) == 0:
	case known == l.Digest():
		entries = []Impairment{{Broker: broker, Unchanged: true}}
	case len(awaited) == 0:
		tags.Set(ImpairmentsTag.number, l.encoded)
		return
	}
	if len(awaited) > 0 {
		entries = append(slices.Clip(entries), Impairment{Broker: broker, Awaited: awaited})
	}
	if len(entries) > 0 {
		ImpairmentsTag.Set(tags, entries)
	}
}

// ReadAnswer is the inverse of Answer, for a heartbeat that has contained the digest of l.
func (l *ImpairmentList) ReadAnswer(tags *kmsg.Tags) (_ *ImpairmentList, awaited []ids.NodeID) {
	entries, _ := ImpairmentsTag.Get(tags)
	if last := len(entries) - 1; last >= 0 && len(entries[last].Awaited) > 0 {
		entries, awaited = entries[:last], entries[last].Awaited
	}
	if len(entries) > 0 && entries[0].Unchanged {
		return l, awaited
	}
	return &ImpairmentList{All: entries}, awaited
}
