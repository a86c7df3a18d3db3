package recovery

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func (c *logCopy) lastWritten() string {
	return time.UnixMilli(c.AppendTime).UTC().Format(time.RFC3339)
}

func (p *plan) printCopies(out io.Writer) {
	fmt.Fprintln(out, "Copies of the metadata (the newest has the highest epoch, and then the highest offset):")
	for _, c := range p.copies {
		if c.err != nil {
			fmt.Fprintf(out, "  %s: %v\n", c.folder, c.err)
			continue
		}
		fmt.Fprintf(out, "  %s: epoch %d, offset %d, written %s, topics: %d\n", c.folder, c.end().Epoch, c.end().Offset, c.lastWritten(), c.image.Topics.Len())
		if c.Damage != nil {
			fmt.Fprintf(out, "    It is damaged or was being written, so later records may be missing: %v\n", c.Damage)
		}
		if p.source != nil && c.contradicts(p.source) {
			fmt.Fprintln(out, "    It has another history than --from, and is not used.")
		}
	}
}

func (p *plan) printPlan(out io.Writer) {
	list := func(text string, names []string) {
		if len(names) > 0 {
			fmt.Fprintf(out, "  %s: %s\n", text, strings.Join(names, ", "))
		}
	}
	fmt.Fprintln(out, "\nControllers:")
	for _, v := range p.views {
		switch {
		case isOldController(v):
			fmt.Fprintf(out, "  %s still runs, in epoch %d.\n", v.Address, v.Epoch)
		case v.Err == nil:
			fmt.Fprintf(out, "  %s runs, and has no metadata.\n", v.Address)
		default:
			fmt.Fprintf(out, "  %s cannot be asked; make sure that it is stopped (%v).\n", v.Address, v.Err)
		}
	}
	self := p.Config.ControllerAdvertised[0]
	fmt.Fprintf(out, "\nPlan:\n  Node %d at %s becomes the only voter of cluster %s.\n", p.Config.ID, self.DialAddress(), p.clusterID)
	fmt.Fprintf(out, "  Its metadata comes from %s.\n", p.source.folder)
	if p.source.Voters.Len() == 0 && !p.keepsFixedVoters() {
		fmt.Fprintln(out, "  kraft.version becomes 1, which cannot be undone: replace controller.quorum.voters by controller.quorum.bootstrap.servers.")
	}
	fmt.Fprintf(out, "  Epochs continue at %d, the metadata log at offset %d, and producer ids at %d.\n", p.next.epoch, p.next.offset, p.next.producerID)
	brokers, foreign := p.brokers()
	list("Each partition waits for all its replicas, and then elects the longest log. Start or unregister each broker", brokers)
	list("Apache Kafka cannot compare logs, so --execute needs --brokers-upgraded, and gregor on these brokers", foreign)
	list("These moves end, and keep both the old and the new replicas", p.moving)
	list("These topics get unclean.leader.election.enable=false; undo that when they have leaders", p.unclean)
	list("These topics adopt replicas; new topics keep all records until you set their retention", p.adopted)
	list("These deleted topics can be undeleted, and their time for that begins again", p.deleted)
	printSuspension(out, "  ")
	fmt.Fprintf(out, "\nWhat may be lost:\n  Changes after %s to topics, assignments, settings, users, ACLs and quotas.\n", p.source.lastWritten())
	fmt.Fprintln(out, "  Settings and permissions of that time apply again. Replicas that this metadata does not have become stray directories.")
	fmt.Fprintln(out, "  Topics that were deleted later exist again, with the records that the brokers have kept for their undeletion.")
	fmt.Fprintln(out, "  A node with a newer copy will refuse this one. To compare, run this command without --execute on every node.")
	list("This node has replicas that the metadata does not have; find a newer copy, or use --adopt", p.unknown)
	list("These topics cannot be adopted, because their topic ids differ or are missing", p.ambiguous)
}

// brokers returns the ids of all brokers, and of those that last ran Apache Kafka and have logs to compare.
func (p *plan) brokers() (all, foreign []string) {
	compares := map[ids.NodeID]bool{}
	p.image.Topics.Each(func(t *image.Topic) bool {
		for _, part := range t.Partitions {
			for _, id := range part.Replicas {
				compares[id] = compares[id] || len(part.Replicas) > 1
			}
		}
		return true
	})
	p.image.Cluster.EachBroker(func(b *image.Broker) bool {
		id := strconv.Itoa(int(b.ID))
		all = append(all, id)
		hasRun := b.Incarnation != ids.UUID{}
		if compares[b.ID] && hasRun && !extensions.Supports(b.Registration(), extensions.Gregor) {
			foreign = append(foreign, id)
		}
		return true
	})
	return all, foreign
}

func (p *plan) printResult(out io.Writer, kept string) {
	fmt.Fprintf(out, "\nNode %d is the only voter now. Start it, then the other nodes, and add the other controllers as voters.\n", p.Config.ID)
	fmt.Fprintln(out, "Do not recover another controller: each would lead a quorum of its own.")
	printSuspension(out, "")
	if kept != "" {
		fmt.Fprintf(out, "Its former metadata log is kept in %s: delete it when the cluster works.\n", kept)
	}
}
