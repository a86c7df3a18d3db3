package modern

import "github.com/gregorbroker/gregor/protocol/configs/clienttimes"

// A paced client, such as Apache Kafka's Java client, counts the heartbeat interval from the sending of a
// heartbeat. If the interval ends before the answer has arrived, its threads spin. An answer with another
// interval restarts the count. So a paced member gets an interval that seldom changes, and its
// heartbeats are held for less than this interval.

// pacedMargin is the part of the interval, in ms, that is left for the network and the client.
const pacedMargin = 100

// fitInterval shortens an interval that only the client's request timeout keeps from being held to its end. The member
// could not be notified in the rest. A longer interval is an operator's choice to save requests, and is kept.
func fitInterval(interval int32) int32 {
	if interval > clienttimes.RequestTimeout {
		return interval
	}
	return min(interval, clienttimes.MaxHold+pacedMargin)
}

// Pace returns the heartbeat interval, in ms, for an answer to a paced member, and records it.
func (t *Table[G, M]) Pace(group string, r *Reply, now int64) int32 {
	g, ok := t.byID[group]
	if !ok {
		return r.Interval
	}
	interval := r.Interval
	if !r.FixedInterval {
		interval = fitInterval(min(interval, g.group().Interval(r.Idle, now)))
	}
	if m, ok := g.group().byID[r.MemberID]; ok {
		m.member().interval = interval
	}
	return interval
}

// MaxPacedHold returns how long a heartbeat of a paced member may be held, in ms. The result is not
// positive until this coordinator has answered the member.
func (t *Table[G, M]) MaxPacedHold(group, member string) int64 {
	if g, ok := t.byID[group]; ok {
		if m, ok := g.group().byID[member]; ok {
			return min(int64(m.member().interval)-pacedMargin, clienttimes.MaxHold)
		}
	}
	return 0
}
