package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// largeHeldBytes is the size from which held records are a warning. A few scheduled jobs or dead letters are normal.
	largeHeldBytes = 1 << 30
	maxHeldNotes   = 10
)

// heldRecords is a check. It names the queues and dead-letter topics whose records exceed retention.ms.
func (r nodeChecks) heldRecords() {
	all := sumHeld(r.nodes)
	for _, h := range all[:min(len(all), maxHeldNotes)] {
		add := r.note
		if h.Bytes >= largeHeldBytes || h.Reason == extensions.HoldsUnknown {
			add = r.warn
		}
		add(explainHeld(h))
	}
	if more := len(all) - maxHeldNotes; more > 0 {
		r.note("queues", fmt.Sprintf("%d more keep old records", more), "The metric gregor_sharegroup_held_bytes lists all")
	}
}

// sumHeld returns the sums over all nodes, the largest first.
func sumHeld(nodes []nodeReport) []extensions.HeldRecords {
	sums := map[extensions.HeldRecords]extensions.HeldRecords{}
	for _, n := range nodes {
		for _, h := range n.Held {
			if h.Reason == extensions.HoldsUnknown { // it concerns all topics
				h.Topic = ""
			}
			key := extensions.HeldRecords{Topic: h.Topic, Hold: h.Hold}
			h.Bytes += sums[key].Bytes
			sums[key] = h
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b extensions.HeldRecords) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	})
}

func explainHeld(h extensions.HeldRecords) (where, problem, advice string) {
	size, topic := human.Bytes(h.Bytes), shellWordOr(h.Topic, "<the topic>")
	limit := fmt.Sprintf("choose a limit with 'gregor config set topic %s %s=…'", topic, prop.GregorRetentionHoldMs.Name())
	switch h.Reason {
	case extensions.HoldsJobs:
		return "share group " + h.Group,
			fmt.Sprintf("it holds back %s of %s on all replicas, which retention.ms would delete", size, h.Topic),
			fmt.Sprintf("Let its workers finish the jobs, end its hold by adding it to the topic's %s, or %s",
				prop.GregorRetentionHoldIgnoredQueues.Name(), limit)
	case extensions.HoldsLetters:
		return "topic " + h.Topic,
			fmt.Sprintf("it keeps %s of dead letters on all replicas, which retention.ms would delete", size),
			fmt.Sprintf("Redrive the letters that you need, and then run 'gregor topic empty %[1]s', or %[2]s. "+
				"If it is no longer a dead-letter topic, run 'gregor config unset topic %[1]s %[3]s'",
				topic, limit, prop.ErrorsDeadletterqueueGroupEnable.Name())
	}
	return "retention",
		fmt.Sprintf("%s of old records are kept, because a coordinator has not reported which jobs are unfinished", size),
		"Bring all partitions of __share_group_state online, and check the links between the brokers"
}
