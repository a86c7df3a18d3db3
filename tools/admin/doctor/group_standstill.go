package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// A pace is known when the offset has moved for this long, and for several of its longest pauses.
	steadySpanMs = 30_000
	steadyPauses = 4
	// pollMargin lets the session of a static member end, because such a member does not leave by itself.
	pollMargin = time.Minute
	// restartLoop is the number of rebalances in a standstill that one restart does not explain.
	restartLoop = 4
)

// leavesUnlessPolled matches the libraries that leave their group after max.poll.interval.ms without a poll. It also
// matches a mix of libraries, which may contain one.
var leavesUnlessPolled = lazyregexp.New(`apache-kafka-java|rdkafka|confluent-kafka|kafka-python|aiokafka|^\*$`)

// defaultPollLimitMs reveals such a library if it sends no name. The others have shorter rebalance timeouts.
const defaultPollLimitMs = 300_000

// standstill is a group with the partitions in which it makes no progress.
//
// The protocol does not say whether a consumer has paused, or collects a batch. So a member counts as stalled only
// after a steady pace and a long standstill, and only if it still receives records or gives no sign that it polls.
type standstill struct {
	laggingGroup
	described      *group.Report
	clients, reads []sample // the usage of all applications, without and with topics
	now            time.Time
	// hasOnlyOwnClients means that the usage lacks the members that log in as other users.
	hasOnlyOwnClients bool
}

// verdict explains a standstill by one of its partitions.
type verdict struct {
	group        string
	partition    laggingPartition
	problem, fix string
	isStalled    bool
}

// judge returns the verdict on a stalled partition, or else on the first one.
func (s *standstill) judge() verdict {
	const maxJudged = 50 // each costs a pass over the usage
	for _, p := range s.Partitions[:min(len(s.Partitions), maxJudged)] {
		if v := s.judgePartition(p); v.isStalled {
			return v
		}
	}
	return s.judgePartition(s.Partitions[0])
}

func (s *standstill) judgePartition(p laggingPartition) verdict {
	explain := func(isStalled bool, cause, fix string) verdict {
		return verdict{s.Group, p, s.problem(p) + "; " + cause, fix, isStalled}
	}
	rebalances, owned := s.rebalancesWithin(group.Waited(p))
	m, hasOwner := s.ownerOf(p)
	refused := slices.IndexFunc(s.clients, func(one sample) bool {
		return one.Group == s.Group && one.Counts[extensions.Refusals] > 0 && one.Refusal.Key != kmsg.Produce.Int16()
	})
	switch {
	case refused >= 0: // neither a restart nor a skipped record would help
		cause, fix := explainRefusal(s.clients[refused].Refusal)
		return explain(false, fmt.Sprintf("%s (user %s)", cause, s.clients[refused].User), fix)
	case s.Members == 0:
		return explain(false, "it has no members", "Unless it was stopped on purpose, start its consumers, "+
			"or restart those that have exceeded max.poll.interval.ms"+s.skipAdvice(p))
	case rebalances >= restartLoop:
		return explain(false, "it keeps rebalancing", describeCommand(s.laggingGroup)+" shows why. "+
			"If a poll outlasts max.poll.interval.ms, raise that, or lower max.poll.records"+s.skipAdvice(p))
	case !hasOwner:
		return explain(false, "this partition is not assigned to any member",
			describeCommand(s.laggingGroup)+" shows the assignment")
	}
	owner := fmt.Sprintf("its owner (client id %s on %s)", m.Client, strings.TrimPrefix(m.Host, "/"))
	restart := "read that consumer's log, and restart it" + s.skipAdvice(p)
	isSteady := p.SpanMs >= max(steadySpanMs, steadyPauses*p.PauseMs)
	isLong := owned >= max(group.UnusualWait(p), group.LongStandstill)
	// A consumer that commits after a number of records waits for that number.
	isUnusual := isSteady && isLong && p.Lag > 2*int64(p.Step)
	switch {
	case s.hasOnlyOwnClients && !anyOf(m, s.clients, func(sample) bool { return true }):
		return explain(false, owner+" is a client of another user, whose requests you may not see", "Unless it has paused on purpose, "+restart)
	case s.receivesWithoutCommits(m, p):
		return explain(isUnusual, owner+" receives records, but commits none",
			"Unless it is collecting a batch, "+restart)
	case s.polls(m, p, owned):
		return explain(false, owner+" still polls", "Unless it has paused on purpose, "+restart)
	case s.commitsOtherPartitions(m):
		return explain(false, owner+" commits other partitions", "Unless it has paused this one on purpose, "+restart)
	}
	return explain(isUnusual, owner+" sends heartbeats, but may hang", "Unless it has paused on purpose, "+restart)
}

func (s *standstill) problem(p laggingPartition) string {
	text := fmt.Sprintf("it makes no progress, and %s: %v has stayed at offset %d for %v",
		lagText(s.laggingGroup), partitionOf(p), p.Offset, wholeSeconds(p.StillMs))
	if p.SpanMs > 0 {
		text += fmt.Sprintf(", after advancing at least every %v", max(wholeSeconds(int64(p.PauseMs)), time.Second))
	}
	return text
}

// skipAdvice names a record only if its owner stands still nowhere else. A consumer that fails at one record also
// leaves its other partitions unread, and their next records are good.
func (s *standstill) skipAdvice(p laggingPartition) string {
	owner, _ := s.ownerOf(p)
	hasOther := slices.ContainsFunc(s.described.Partitions, func(o group.Partition) bool {
		isOther := func(still laggingPartition) bool {
			return still != p && still.Topic == o.Topic && still.Partition == o.Partition
		}
		return o.Member == owner.ID && slices.ContainsFunc(s.Partitions, isOther)
	})
	if hasOther || s.Members == 0 && len(s.Partitions) > 1 {
		return fmt.Sprintf(". If its log shows that it always fails at one record, stop the group, and skip that record with "+
			"'gregor group reset %s <the topic> --partition <its partition> --to <the next offset> --execute'", shellWordOr(s.Group, "<the group>"))
	}
	return fmt.Sprintf(". If it always fails at this record, stop the group, and skip the record with "+
		"'gregor group reset %s %s --partition %d --to %s --execute'",
		shellWordOr(s.Group, "<the group>"), shellWordOr(p.Topic, "<the topic>"), p.Partition, admin.OffsetText(int64(p.Offset)+1))
}

func lagText(g laggingGroup) string {
	return human.Count(int(lagOf(g)), "record waits", "records wait") + " in " +
		human.Count(len(g.Partitions), "partition", "partitions")
}

func describeCommand(g laggingGroup) string {
	return "'gregor group describe " + shellWordOr(g.Group, "<the group>") + "'"
}

// rebalancesWithin counts the rebalances during a wait, and returns the part of the wait that follows the last one.
func (s *standstill) rebalancesWithin(waited time.Duration) (count int, owned time.Duration) {
	owned = waited
	for _, r := range s.described.Rebalances {
		if ago := s.now.Sub(time.UnixMilli(max(r.Began, r.Ended))); ago < waited {
			count++
			owned = min(owned, ago)
		}
	}
	return count, owned
}

func (s *standstill) ownerOf(p laggingPartition) (_ group.Member, found bool) {
	for _, owned := range s.described.Partitions {
		if owned.Topic != p.Topic || owned.Partition != p.Partition {
			continue
		}
		for _, m := range s.described.Members {
			if m.ID == owned.Member {
				return m, true
			}
		}
	}
	return group.Member{}, false
}

// receivesWithoutCommits reports whether a member still gets records of the partition's topic. The brokers count by
// client id, address and topic, so the result is false if another partition or group can explain the reads.
func (s *standstill) receivesWithoutCommits(m group.Member, p laggingPartition) bool {
	isStill, namesakes := map[int32]bool{}, map[string]bool{}
	for _, still := range s.Partitions {
		if still.Topic == p.Topic {
			isStill[still.Partition] = true
		}
	}
	for _, other := range s.described.Members {
		namesakes[other.ID] = other.Client == m.Client && other.Host == m.Host
	}
	hasOtherPartition := slices.ContainsFunc(s.described.Partitions, func(o group.Partition) bool {
		return namesakes[o.Member] && o.Topic == p.Topic && o.End > 0 && !isStill[o.Partition]
	})
	hasOtherGroup := anyOf(m, s.clients, func(one sample) bool { return one.Group != "" && one.Group != s.Group })
	receives := anyOf(m, s.reads, func(one sample) bool {
		return one.Topic == p.Topic && one.Counts[extensions.BytesOut] > 0
	})
	return receives && !hasOtherPartition && !hasOtherGroup
}

// polls reports whether a member's application is known to run. It repeats its commit, as Java does for a paused
// partition, or its library would otherwise have left the group.
func (s *standstill) polls(m group.Member, p laggingPartition, owned time.Duration) bool {
	repeatsCommits := 2*p.SilentMs < group.Waited(p).Milliseconds()
	hasPollLimit := s.PollLimitMs == defaultPollLimitMs || leavesUnlessPolled.MatchString(m.Client) ||
		anyOf(m, s.clients, func(one sample) bool { return leavesUnlessPolled.MatchString(one.Software) })
	return repeatsCommits || hasPollLimit && owned > wholeSeconds(s.PollLimitMs)+pollMargin
}

// commitsOtherPartitions reports whether a member keeps working, as it does if it has paused only some partitions.
// The brokers count commits by client id and address, so the commits may be those of a member that shares both.
func (s *standstill) commitsOtherPartitions(m group.Member) bool {
	hasOther := slices.ContainsFunc(s.described.Partitions, func(o group.Partition) bool {
		isSame := func(p laggingPartition) bool { return p.Topic == o.Topic && p.Partition == o.Partition }
		return o.Member == m.ID && o.End > 0 && !slices.ContainsFunc(s.Partitions, isSame)
	})
	return hasOther && anyOf(m, s.clients, func(one sample) bool {
		isOfGroup := one.Group == s.Group || one.Group == "*"
		return isOfGroup && one.Counts[extensions.Commits] > 0
	})
}

// anyOf reports whether a condition holds for a sample with the client id and the address of a member.
func anyOf(m group.Member, samples []sample, holds func(sample) bool) bool {
	id, address := usage.Shorten(m.Client), strings.TrimPrefix(m.Host, "/")
	if ip, err := netip.ParseAddr(address); err == nil { // Java's form of IPv6 has all zeros
		address = ip.String()
	}
	return slices.ContainsFunc(samples, func(one sample) bool {
		return one.ClientID == id && one.Address == address && holds(one)
	})
}
