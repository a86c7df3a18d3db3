package doctor

import (
	"cmp"
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kmsg"
	"net"
	"slices"
	"strconv"
	"strings"
)

type quorumReplica = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// voters is a check that reports the voters that do not fetch, and the controllers that are no voters. The argument now
// is the time of the leader's clock, in ms.
func (r *Report) voters(ctx context.Context, first *visit, brokers []*visit, resp *kmsg.DescribeQuorumResponse, now int64) {
	p := &resp.Topics[0].Partitions[0]
	isSilent := func(n quorumReplica) bool { return now-n.LastFetchTimestamp > quorum.MaxFetchDelay.Milliseconds() }
	observers := slices.DeleteFunc(slices.Clone(p.Observers), isSilent)
	r.sharedIDs(slices.Concat(p.CurrentVoters, p.Observers), now)
	working := len(slices.DeleteFunc(slices.Clone(p.CurrentVoters), isSilent))
	reserve := quorum.DescribeReserve(working, len(p.CurrentVoters))
	for _, v := range p.CurrentVoters {
		r.voterStates = append(r.voterStates, rackloss.Voter{ID: v.ReplicaID, IsDown: isSilent(v)})
		where := atNode("controller", v.ReplicaID)
		successor := slices.IndexFunc(observers, func(o quorumReplica) bool { return o.ReplicaID == v.ReplicaID })
		switch {
		case !isSilent(v):
		case successor >= 0:
			r.addAt(ControllerWithoutVote, where,
				"its metadata directory is not the one registered as a voter, so its disk was replaced; "+reserve,
				fmt.Sprintf("Run 'gregor quorum add %d', which registers the new disk as the voter", v.ReplicaID))
		default:
			r.addAt(ControllerBehind, where, "it does not follow the active controller; "+reserve,
				fmt.Sprintf("Start it, or read its log; run 'gregor quorum remove %d' if it is gone for good", v.ReplicaID), v.ReplicaID)
		}
		observers = slices.DeleteFunc(observers, func(o quorumReplica) bool { return o.ReplicaID == v.ReplicaID })
	}
	known := len(r.Findings)
	var others []int32 // each once, because a connection takes one request at a time
	for _, o := range observers {
		others = append(others, o.ReplicaID)
	}
	others = slices.Compact(slices.Sorted(slices.Values(others)))
	problems := askEach(r, others, func(r *Report, id int32) string { return r.lacksVote(ctx, first, brokers, id) })
	for i, id := range others {
		if problem := problems[i]; problem != "" && !slices.Contains(r.controllerIDs, ids.NodeID(id)) {
			r.controllerIDs = append(r.controllerIDs, ids.NodeID(id))
			r.addAt(ControllerWithoutVote, atNode("controller", id), problem+"; "+reserve,
				fmt.Sprintf("Run 'gregor quorum add %d'. Stop it if it was removed on purpose", id))
		}
	}
	if len(r.Findings) == known {
		r.missingVoters(ctx, brokers, resp)
	}
}

// sharedIDs reports the ids with which two processes fetch the metadata log.
func (r *Report) sharedIDs(replicas []quorumReplica, now int64) {
	const recentMs = 1000 // a running node fetches twice in this time; an older entry may be that of a replaced disk
	fetching := map[int32]int{}
	for _, n := range replicas {
		if now-n.LastFetchTimestamp > recentMs {
			continue
		}
		fetching[n.ReplicaID]++
		if fetching[n.ReplicaID] == 2 {
			r.addDuplicate(extensions.Duplicate{Node: ids.NodeID(n.ReplicaID)})
		}
	}
}

// duplicates is a check that reports the ids with which two processes register. Unlike sharedIDs, it finds a copied disk.
func (r nodeChecks) duplicates() {
	for _, n := range r.nodes {
		for _, d := range n.Duplicates {
			r.addDuplicate(d)
		}
	}
}

// addDuplicate keeps one finding for each id, and prefers the one with addresses.
func (r *Report) addDuplicate(d extensions.Duplicate) {
	where := atNode("node", d.Node)
	i := slices.IndexFunc(r.Findings, func(f Finding) bool { return f.Where == where.name && f.Fix == extensions.DuplicateFix })
	if i < 0 {
		r.addAt(SettingsDiffer, where, d.String(), extensions.DuplicateFix)
	} else if len(d.Hosts) > 0 {
		r.Findings[i].Problem = d.String()
	}
}

// explainAutoJoin replaces the fix for the controllers that ask for a vote by themselves.
func (r nodeChecks) explainAutoJoin() {
	for _, n := range r.nodes {
		joins := n.Settings[prop.ControllerQuorumAutoJoinEnable.Name()] == "true"
		for i, f := range r.Findings {
			if joins && f.State == ControllerWithoutVote && f.Where == nodeName(n.Node, false) {
				r.Findings[i].Fix = fmt.Sprintf(
					"Wait: it joins automatically after startup, and its log explains any delay. "+
						"If it was removed since then, stop it or run 'gregor quorum add %d'", n.Node)
			}
		}
	}
}

// lacksVote returns the problem of an observer that should be a voter, or "" for a node that is only a broker.
func (r *Report) lacksVote(ctx context.Context, first *visit, brokers []*visit, id int32) string {
	if i := slices.IndexFunc(brokers, func(v *visit) bool { return v.broker == id }); i >= 0 {
		key := prop.ProcessRoles.Name()
		if strings.Contains(r.brokerConfigs(ctx, brokers[i], "roles of the brokers", key)[key], "controller") {
			return "it has the controller role, but is not a voter"
		}
	} else if first.registered != nil && !slices.Contains(first.registered, id) {
		return "it replicates the metadata log, but is neither a voter nor a registered broker"
	}
	return ""
}

// missingVoters reports the controllers that the brokers' files have, and the metadata lacks. They have not joined again after
// a recovery, or were removed from a quorum of three. In other quorums the files may only be older than a planned change.
func (r *Report) missingVoters(ctx context.Context, brokers []*visit, resp *kmsg.DescribeQuorumResponse) {
	p := &resp.Topics[0].Partitions[0]
	name := "quorum"
	switch {
	case len(brokers) == 0:
		return
	case p.LeaderEpoch >= int32(ids.RecoveryEpochGap):
		name = "recovered quorum"
	case len(p.CurrentVoters) != 2:
		return
	}
	named := r.configuredControllers(ctx, brokers[0])
	if len(named) <= len(p.CurrentVoters) {
		return
	}
	for _, node := range resp.Nodes {
		for _, l := range node.Listeners {
			address := net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
			named = slices.DeleteFunc(named, func(name string) bool { return strings.HasSuffix("@"+name, "@"+address) })
		}
	}
	if len(named) > 0 {
		r.add(ControllerBehind, "controllers", fmt.Sprintf("the %s has only %s, and is missing %s", name, human.Count(len(p.CurrentVoters), "voter", "voters"), strings.Join(named, ", ")),
			"Start these controllers and run 'gregor quorum add' for each, or remove them from "+prop.ControllerQuorumBootstrapServers.Name()+" of all nodes")
	}
}

// configuredControllers returns the controllers in the file of a broker, as host:port or id@host:port.
func (r *Report) configuredControllers(ctx context.Context, v *visit) []string {
	servers, fixed := prop.ControllerQuorumBootstrapServers.Name(), prop.ControllerQuorumVoters.Name()
	values := r.brokerConfigs(ctx, v, "controllers", servers, fixed)
	return strings.Fields(strings.ReplaceAll(cmp.Or(values[servers], values[fixed]), ",", " "))
}
