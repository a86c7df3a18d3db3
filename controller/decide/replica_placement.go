package decide

import (
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// placer places the partitions of one topic, one replica after the other. A partition is spread over as many racks as
// possible. Within that rule, each replica goes to a broker with the fewest replicas of the topic, so that a small topic
// uses as many brokers as it can. All unfenced brokers lead equally often. Chance decides between equal brokers, so that
// many topics are spread too, and the partitions of a failed broker go to many others.
type placer struct {
	rand     *rand.Rand
	brokers  []*candidate
	unfenced int
}

// candidate is a broker with its share of the topic.
type candidate struct {
	id           ids.NodeID
	rack         *rack
	fenced       bool
	holds, leads int
}

// rack sums up the candidates in a rack. Brokers without a rack share one.
type rack struct {
	brokers, holds, leads int
	current               int // the replicas of the partition that is being placed
}

// newPlacer collects the brokers that can take replicas: they are registered, not in an
// ongoing controlled shutdown, and have a log directory that is not cordoned. A broker that
// has shut down is fenced and takes replicas like any other fenced broker, so that topics can
// be created while it is down. A draining broker takes replicas for the same reason.
// With takesStopping, a broker in controlled shutdown counts as fenced.
func newPlacer(e *Env, takesStopping bool) *placer {
	p := &placer{rand: e.Rand}
	byName := map[string]*rack{}
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		isStopping := e.Sessions.shutdownOffset(b.ID) >= 0 || !b.Fenced && !e.active(b.ID)
		if isStopping && !takesStopping || b.AllCordoned() {
			return true
		}
		name := ""
		if b.Rack != nil {
			name = "=" + *b.Rack
		}
		if byName[name] == nil {
			byName[name] = &rack{}
		}
		byName[name].brokers++
		p.brokers = append(p.brokers, &candidate{id: b.ID, rack: byName[name], fenced: b.Fenced || isStopping})
		if !b.Fenced && !isStopping {
			p.unfenced++
		}
		return true
	})
	return p
}

// check returns an error if there are too few brokers for the given number of replicas.
func (p *placer) check(replicas int) *Error {
	switch {
	case replicas <= 0:
		return errorf(kerr.InvalidReplicationFactor, "Invalid replication factor %d: the replication factor must be positive.", replicas)
	case p.unfenced == 0:
		return errorf(kerr.InvalidReplicationFactor, "All brokers are currently fenced, or have all their log directories cordoned.")
	case replicas > len(p.brokers):
		return errorf(kerr.InvalidReplicationFactor, "The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.", replicas, len(p.brokers))
	}
	return nil
}

// count adds the partitions that the topic has already.
func (p *placer) count(existing []*image.Partition) {
	byID := map[ids.NodeID]*candidate{}
	for _, b := range p.brokers {
		byID[b.id] = b
	}
	for _, partition := range existing {
		for i, id := range partition.Replicas {
			if b := byID[id]; b != nil {
				b.take(i == 0)
			}
		}
	}
}

func (b *candidate) take(leads bool) {
	b.holds++
	b.rack.holds++
	if leads {
		b.leads++
		b.rack.leads++
	}
}

// next returns the replicas of the next partition. Before that, check(replicas) must have succeeded.
func (p *placer) next(replicas int) []ids.NodeID {
	all := p.brokers
	p.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	out, isBetter := make([]ids.NodeID, replicas), isBetterLeader
	for i := range out { // all[:i] are chosen
		best := i
		for j := i + 1; j < len(all); j++ {
			if isBetter(all[j], all[best]) {
				best = j
			}
		}
		all[i], all[best] = all[best], all[i]
		all[i].take(i == 0)
		all[i].rack.current++
		out[i], isBetter = all[i].id, isBetterFollower
	}
	for _, b := range all[:replicas] {
		b.rack.current = 0
	}
	// The first follower succeeds a failed leader, so the order of the choice must not favour a rack.
	followers := out[1:]
	p.rand.Shuffle(len(followers), func(i, j int) { followers[i], followers[j] = followers[j], followers[i] })
	return out
}

func isBetterLeader(a, b *candidate) bool {
	switch {
	case a.fenced != b.fenced:
		return b.fenced
	case a.leads != b.leads:
		return a.leads < b.leads
	case a.holds != b.holds:
		return a.holds < b.holds
	}
	return a.rack.leads*b.rack.brokers < b.rack.leads*a.rack.brokers
}

func isBetterFollower(a, b *candidate) bool {
	switch fuller := a.rack.holds*b.rack.brokers - b.rack.holds*a.rack.brokers; {
	case a.rack.current != b.rack.current:
		return a.rack.current < b.rack.current
	case a.fenced != b.fenced:
		return b.fenced
	case a.holds != b.holds:
		return a.holds < b.holds
	case fuller != 0:
		return fuller < 0
	}
	return a.leads > b.leads // the other broker gets a replica soon, as a leader
}

// directoryFor returns the log directory of a new replica. If the broker has several directories, the
// result is UnassignedDir, and the broker chooses the directory itself.
func (e *Env) directoryFor(id ids.NodeID) ids.DirectoryID {
	b := e.Image.Cluster.Broker(id)
	switch {
	case b == nil:
		return ids.UnassignedDir
	case len(b.Directories) == 0:
		return ids.MigratingDir
	case len(b.Directories) == 1:
		return b.Directories[0]
	}
	return ids.UnassignedDir
}

// newPartition returns a partition on the given replicas, led by the first member of isr.
func (e *Env) newPartition(replicas, isr []ids.NodeID) *image.Partition {
	p := &image.Partition{Replicas: replicas, ISR: isr, Leader: isr[0]}
	for _, r := range replicas {
		p.Directories = append(p.Directories, e.directoryFor(r))
	}
	return p
}

// activeReplicas returns the replicas that can join the ISR; the first one leads. Draining brokers come last, or their
// shutdown would have to transfer one new partition after the other.
func (e *Env) activeReplicas(replicas []ids.NodeID) []ids.NodeID {
	var staying, draining []ids.NodeID
	for _, r := range replicas {
		if e.Sessions.drains(r) && e.active(r) {
			draining = append(draining, r)
		} else if e.active(r) {
			staying = append(staying, r)
		}
	}
	return append(staying, draining...)
}

// checkAssignment validates replicas that a client chose. The parameter `factor` is the required
// number of replicas, or -1 if any number is allowed.
func (e *Env) checkAssignment(replicas []ids.NodeID, factor int) *Error {
	if len(replicas) == 0 {
		return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if e.Image.Cluster.Broker(id) == nil {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if factor >= 0 && len(replicas) != factor {
		return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes a partition with %d replica(s), but this is not consistent with previous partitions, which have %d replica(s).", len(replicas), factor)
	}
	return nil
}
