package balance

import (
	"fmt"
	"slices"
	"strings"
)

// smallMoves is the number of small moves that count as one.
const smallMoves = 25

// added returns the brokers that get a copy.
func (m *Move) added() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.From, id) })
}

// Next divides the waiting moves into those that may start now and the rest, both in their order. No broker then receives more than
// perBroker copies at a time, or sends more as the preferred leader. A move that copies nothing always starts.
func Next(waiting, running []Move, perBroker int) (start, rest []Move) {
	limit := perBroker * smallMoves
	receives, sends := map[int32]int{}, map[int32]int{}
	begin := func(m *Move, always bool) bool {
		added, cost := m.added(), smallMoves
		if len(added) == 0 || len(m.From) == 0 {
			return true
		}
		if m.Bytes < smallBytes*int64(len(added)) {
			cost = 1
		}
		if !always && (sends[m.From[0]]+cost > limit || slices.ContainsFunc(added, func(id int32) bool { return receives[id]+cost > limit })) {
			return false
		}
		sends[m.From[0]] += cost
		for _, id := range added {
			receives[id] += cost
		}
		return true
	}
	for i := range running {
		begin(&running[i], true)
	}
	for i := range waiting {
		if begin(&waiting[i], false) {
			start = append(start, waiting[i])
		} else {
			rest = append(rest, waiting[i])
		}
	}
	return start, rest
}

// Throttles are the settings that limit the copying of some moves (KIP-73).
type Throttles struct {
	// Brokers need leader.replication.throttled.rate and follower.replication.throttled.rate. They are sorted.
	Brokers []int32
	// Leaders and Followers are leader.replication.throttled.replicas and follower.replication.throttled.replicas, by topic.
	Leaders, Followers map[string]string
}

// ThrottlesOf returns the throttles for moves. Any old replica may be the one that sends the copy. The entries of the leaders have the
// order of Move.From, because they are the only record of it while the move runs.
func ThrottlesOf(moves []Move) Throttles {
	leaders, followers := map[string][]string{}, map[string][]string{}
	t := Throttles{Leaders: map[string]string{}, Followers: map[string]string{}}
	for i := range moves {
		m := &moves[i]
		added := m.added()
		if len(added) == 0 {
			continue
		}
		for _, id := range m.From {
			leaders[m.Topic] = append(leaders[m.Topic], fmt.Sprintf("%d:%d", m.Partition, id))
		}
		for _, id := range added {
			followers[m.Topic] = append(followers[m.Topic], fmt.Sprintf("%d:%d", m.Partition, id))
		}
		t.Brokers = append(append(t.Brokers, m.From...), added...)
	}
	slices.Sort(t.Brokers)
	t.Brokers = slices.Compact(t.Brokers)
	for topic := range leaders {
		t.Leaders[topic], t.Followers[topic] = strings.Join(leaders[topic], ","), strings.Join(followers[topic], ",")
	}
	return t
}

// RestoreOrder sets From to the brokers of the move's throttled leaders. It reports false, and changes nothing, if these are other brokers.
func (m *Move) RestoreOrder(leaders []int32) bool {
	same := slices.Equal(slices.Sorted(slices.Values(leaders)), slices.Sorted(slices.Values(m.From)))
	if same {
		m.From = leaders
	}
	return same
}
