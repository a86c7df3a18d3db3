package retired

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// WaitingLog is what a broker reports about its replica of a deleted partition.
type WaitingLog struct {
	End     ids.OffsetAndEpoch
	Damaged bool // it has lost records
	Certain bool // unless it is Damaged, it has all that it has acknowledged
}

// Undeletion describes a partition that is to return.
type Undeletion struct {
	Replicas []ids.NodeID
	InSync   []ids.NodeID // those that had all committed records at the deletion; may be empty
	End      ids.Offset   // the partition is known to have had the records before it
	Logs     map[ids.NodeID]WaitingLog
}

// Witnesses returns the replicas of which one has had all committed records.
func (u Undeletion) Witnesses() []ids.NodeID {
	if len(u.InSync) == 0 {
		return u.Replicas
	}
	return u.InSync
}

// ChooseLog returns the brokers with the longest log that was in sync. It is complete if one such log is known to have
// lost nothing. After crashes, all of them must be compared. If it is not complete, the result is the longest log of any
// replica.
func (u Undeletion) ChooseLog() (brokers []ids.NodeID, complete bool) {
	whole := slices.DeleteFunc(slices.Clone(u.Witnesses()), func(id ids.NodeID) bool {
		log, found := u.Logs[id]
		return !found || log.Damaged
	})
	certain := len(u.InSync) > 0 && slices.ContainsFunc(whole, func(id ids.NodeID) bool { return u.Logs[id].Certain })
	allCompared := len(whole) == len(u.Witnesses())
	brokers = u.longest(whole)
	reachesEnd := len(brokers) > 0 && u.Logs[brokers[0]].End.Offset >= u.End
	if reachesEnd && (certain || allCompared) {
		return brokers, true
	}
	return u.longest(u.Replicas), false
}

func (u Undeletion) longest(among []ids.NodeID) (brokers []ids.NodeID) {
	for _, id := range among {
		switch log, found := u.Logs[id]; {
		case !found:
		case brokers == nil || log.End.Longer(u.Logs[brokers[0]].End):
			brokers = []ids.NodeID{id}
		case log.End == u.Logs[brokers[0]].End:
			brokers = append(brokers, id)
		}
	}
	return brokers
}
