package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokerState is the state of a broker in Kafka's life cycle. These are the conditions for each
// change:
//
//	fenced      → unfenced     the broker asks to be unfenced, and has read its own registration
//	fenced      → shutdownNow  the broker asks to shut down
//	unfenced    → fenced       the broker asks to be fenced
//	unfenced    → controlled   the broker asks to shut down, and has prepared the transfer of the partitions that it leads
//	unfenced    → shutdownNow  the broker asks to shut down, and leads no partition
//	controlled  → shutdownNow  the broker leads no partition, and all other brokers know the new leaders
type brokerState uint8

const (
	stateFenced brokerState = iota
	stateUnfenced
	stateControlled
	stateShutdownNow
)

// BrokerHeartbeat changes the state of a broker as the broker asks, if the current state allows this
// change. The caller must already have renewed the broker's session. The draining partitions are those in the
// request's HealthReport.
func BrokerHeartbeat(e *Env, req *kmsg.BrokerHeartbeatRequest, draining ...extensions.DrainingPartition) (Decision, error) {
	b, refusal := e.checkEpoch(req.BrokerID, req.BrokerEpoch)
	if refusal != nil {
		return Decision{}, refusal
	}
	caughtUp := req.CurrentMetadataOffset >= e.Sessions.registeredAt(b)
	now := e.stateOf(b)
	next := e.nextState(b, now, req, caughtUp)
	var d Decision
	ends := extensions.GetLogEnds(&req.UnknownTags)
	// A decision changes a partition only once. So if the log ends change one, the rest waits for the next heartbeat.
	if e.raiseLeaderEpochs(&d, b.ID, ends); len(d.Records) == 0 {
		e.disqualifyIncomplete(&d, b.ID, ends)
	}
	postponed := len(d.Records) > 0
	if postponed {
		next = now
	}
	awaitsTransfers := false
	if next != now {
		switch next {
		case stateFenced, stateShutdownNow:
			e.fence(&d, b)
		case stateUnfenced:
			e.unfence(&d, b, req.OfflineLogDirs)
		case stateControlled:
			awaitsTransfers = !e.stepDown(&d, b, func(changes *Decision) { e.enterShutdown(changes, b) })
		}
	}
	if awaitsTransfers {
		next = now
	}
	fenced := next == stateFenced || next == stateShutdownNow
	d.Session = &SessionUpdate{Broker: b.ID, Epoch: b.Epoch, Heartbeat: true, MetadataOffset: req.CurrentMetadataOffset, OfflineDirs: req.OfflineLogDirs,
		Fenced: fenced, ShuttingDown: next == stateControlled, Gone: next == stateShutdownNow, LogEnds: ends}
	d.Session.Drains = next == stateUnfenced && (len(draining) > 0 || awaitsTransfers)
	d.Orderly = req.WantShutdown || d.Session.Drains
	if !postponed && !awaitsTransfers {
		e.updateDirectories(&d, b, req)
	}
	if d.Session.Drains && !awaitsTransfers && len(d.Records) == 0 {
		e.stepDown(&d, b, func(changes *Decision) { e.handOverEarly(changes, b, draining) })
	}
	if next == stateUnfenced && !awaitsTransfers && len(d.Records) == 0 {
		e.giveWay(&d, b.ID)
	}
	resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	resp.IsCaughtUp, resp.IsFenced, resp.ShouldShutdown = caughtUp, fenced, next == stateShutdownNow
	d.Reply = resp
	return d, nil
}

func (e *Env) stateOf(b *image.Broker) brokerState {
	switch {
	case e.Sessions.shutdownOffset(b.ID) >= 0:
		return stateControlled
	case b.Fenced:
		return stateFenced
	}
	return stateUnfenced
}

func (e *Env) nextState(b *image.Broker, now brokerState, req *kmsg.BrokerHeartbeatRequest, caughtUp bool) brokerState {
	switch now {
	case stateFenced:
		switch {
		case req.WantShutdown:
			return stateShutdownNow
		case !req.WantFence && caughtUp:
			return stateUnfenced
		}
		return stateFenced
	case stateUnfenced:
		switch {
		case req.WantShutdown && (req.WantFence || !e.leadsAny(b.ID)):
			return stateShutdownNow
		case req.WantFence:
			return stateFenced
		case req.WantShutdown:
			return stateControlled
		}
		return stateUnfenced
	}
	if !e.leadsAny(b.ID) && e.Sessions.shutdownOffset(b.ID) <= e.Sessions.lowestOffset(e.Image) {
		return stateShutdownNow
	}
	return stateControlled
}

// updateDirectories records which log directories have failed and which are cordoned.
func (e *Env) updateDirectories(d *Decision, b *image.Broker, req *kmsg.BrokerHeartbeatRequest) {
	if e.mv().SupportsDirectories() {
		e.removeDirectories(d, b, req.OfflineLogDirs)
	}
	if e.mv().SupportsCordonedDirs() && req.CordonedLogDirs != nil {
		cordoned := make([]ids.DirectoryID, len(req.CordonedLogDirs))
		for i, dir := range req.CordonedLogDirs {
			cordoned[i] = dir
		}
		if b.CordonedDirs == nil || !slices.Equal(sortedDirs(b.CordonedDirs), sortedDirs(cordoned)) {
			d.add(&records.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, CordonedLogDirs: cordoned}, 3)
		}
	}
}

func (e *Env) removeDirectories(d *Decision, b *image.Broker, offline [][16]byte) {
	var failed, left []ids.DirectoryID
	for _, dir := range b.Directories {
		if slices.Contains(offline, [16]byte(dir)) {
			failed = append(failed, dir)
		} else {
			left = append(left, dir)
		}
	}
	if len(failed) == 0 {
		return
	}
	e.updatePartitions(d, brokerChange{removed: b.ID, added: ids.NoNode, uncleanShutdown: ids.NoNode}, everyPartition, func(p *image.Partition) bool {
		dir, ok := p.DirectoryOf(b.ID)
		return ok && slices.Contains(failed, dir)
	})
	d.add(&records.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, LogDirs: left}, 2)
}

func sortedDirs(dirs []ids.DirectoryID) []ids.DirectoryID {
	out := slices.Clone(dirs)
	slices.SortFunc(out, func(a, b ids.DirectoryID) int { return slices.Compare(a[:], b[:]) })
	return out
}
