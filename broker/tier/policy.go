package tier

import (
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func replicaOf(state *replica.TierState) catalog.Replica {
	r := catalog.Replica{Epoch: state.Epoch, LogStart: state.LogStart, LocalStart: state.LocalStart,
		LastStable: state.LastStable, End: state.End, Epochs: state.Epochs,
		LocalMs: state.LocalRetentionMs, LocalBytes: state.LocalRetentionBytes,
		Segments: make([]catalog.Local, len(state.Segments))}
	for i, s := range state.Segments {
		r.Segments[i] = catalog.Local{Base: s.Base, Next: s.Next, Size: s.Size, Undated: true, Incomplete: s.Incomplete}
	}
	return r
}

// policyOf takes the configurations of a topic and of the broker.
func policyOf(v, broker *configs.Values) catalog.Policy {
	// lag returns the copy lag, of which −1 means the local retention. That in turn is −2 for the total retention.
	lag := func(lag, local, total prop.Long) int64 {
		switch {
		case v.Long(lag) != -1:
			return v.Long(lag)
		case v.Long(local) != -2:
			return v.Long(local)
		}
		return v.Long(total)
	}
	p := catalog.Policy{
		RetentionMs:    v.Long(prop.RetentionMs),
		RetentionBytes: v.Long(prop.RetentionBytes),
		CopyDisabled:   v.Bool(prop.RemoteLogCopyDisable),
		CopyLagMs:      lag(prop.RemoteCopyLagMs, prop.LocalRetentionMs, prop.RetentionMs),
		CopyLagBytes:   lag(prop.RemoteCopyLagBytes, prop.LocalRetentionBytes, prop.RetentionBytes),
	}
	if len(v.List(prop.CleanupPolicy)) == 0 || broker.Bool(prop.GregorRetentionSuspended) { // all records are kept
		p.RetentionMs, p.RetentionBytes = -1, -1
	}
	return p
}

// isShorter compares two values of retention.ms, of which a negative one has no limit.
func isShorter(aMs, bMs int64) bool { return aMs >= 0 && (bMs < 0 || aMs < bMs) }
