package groupcoord

import (
	"fmt"
	"strings"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// simPlace is a partition of a group's topic.
type simPlace struct {
	group     string
	partition int32
}

// simClaim is the ownership of a partition in one group epoch.
type simClaim struct {
	simPlace
	epoch int32
}

// simOffset is the history of one committed offset. Every commit has a higher offset than the commit
// before it.
type simOffset struct {
	last  int64
	acked int64          // the last acknowledged offset; −1 = none
	epoch int32          // epoch of the member that made the last acknowledged commit
	tried map[int64]bool // later offsets whose commit was not answered; they may have been stored
}

func (s *sim) offset(group string, p int32) *simOffset {
	at := simPlace{group, p}
	if s.offsets[at] == nil {
		s.offsets[at] = &simOffset{acked: -1, tried: map[int64]bool{}}
	}
	return s.offsets[at]
}

func (o *simOffset) acknowledged(n int64, epoch int32, s *sim) {
	if epoch < o.epoch {
		s.fail("epoch %d committed after epoch %d", epoch, o.epoch)
	}
	if n > o.acked {
		o.acked, o.epoch = n, epoch
	}
}

// may() returns true if n can be the stored offset. The stored offset is either the last acknowledged
// offset, or a later offset whose commit was not answered.
func (o *simOffset) may(n int64) bool { return n == o.acked || n > o.acked && o.tried[n] }

// claims() is called when a member owns partitions in an epoch. The test fails if one of the
// partitions already has another owner in this epoch.
func (s *sim) claims(group string, epoch int32, member string, parts []int32) {
	for _, p := range parts {
		c := simClaim{simPlace{group, p}, epoch}
		if other, taken := s.owners[c]; taken && other != member {
			s.fail("partition %d belongs to %s and %s in epoch %d", p, other, member, epoch)
		}
		s.owners[c] = member
	}
}

// judge checks all rules after each event.
func (s *sim) judge() {
	for _, b := range s.brokers {
		for p := range int32(simParts) {
			if b.alive && b.told[p] != 0 {
				s.judgeLoading(b, p)
				s.judgeState(b, p)
			}
		}
	}
	s.judgeOwners()
}

// judgeLoading: a loading coordinator answers COORDINATOR_LOAD_IN_PROGRESS, never as if
// its groups were empty.
func (s *sim) judgeLoading(b *simBroker, p int32) {
	if b.gates[p] == nil || !b.reads[p] {
		return
	}
	s.hit("somebody asks while the coordinator loads")
	for _, group := range []string{classicGroup, modernGroup} {
		if staterecords.PartitionFor(group, simParts) != p {
			continue
		}
		s.fetch(b, group, func(g *kmsg.OffsetFetchResponseGroup) {
			if g.ErrorCode != loadInProgress {
				s.fail("%s: offsets while loading: error %d, %+v", group, g.ErrorCode, g.Topics)
			}
		})
		req := kmsg.NewPtrConsumerGroupDescribeRequest()
		req.Groups = []string{group}
		b.svc.ConsumerGroupDescribe(req, func(r *kmsg.ConsumerGroupDescribeResponse) {
			if code := r.Groups[0].ErrorCode; code != loadInProgress {
				s.fail("%s: described while loading: error %d", group, code)
			}
		})
		synctest.Wait()
	}
}

// judgeState checks that the coordinator's state equals the replay of the log. If the coordinator does
// not know yet that it has lost the leadership, judgeState replays the coordinator's own copy of the
// log.
func (s *sim) judgeState(b *simBroker, p int32) {
	var got, want string
	b.svc.rt.Look(p, func(sh *shard) { got = sh.picture() })
	if got == "" {
		return // the coordinator is still loading
	}
	fresh := newShard(p, b.svc, s.image)
	s.log.mu.Lock()
	batches, _, _ := simPort{&s.log, b}.view(p)
	all := recordsOf(batches)
	s.log.mu.Unlock()
	for _, r := range all {
		e := runtime.Entry{Offset: r.Offset, Timestamp: r.Timestamp, ProducerID: batch.NoProducerID, Key: r.Key, Value: r.Value}
		if err := fresh.Replay(e, true); err != nil {
			s.fail("partition %d does not replay: %v", p, err)
		}
	}
	if want = fresh.picture(); got != want {
		s.fail("broker %d has of partition %d\n%s\nand its log\n%s", b.id, p, got, want)
	}
}

// picture returns the replicated state of a shard as text. It omits the members of classic groups,
// because the log contains the complete list only while the group is stable.
func (s *shard) picture() string {
	var out strings.Builder
	out.WriteString("shard\n")
	for _, id := range s.consumer.IDs() {
		r := kmsg.NewPtrConsumerGroupDescribeResponse()
		g := s.consumer.Get(id)
		r.Groups = append(r.Groups, g.Describe(s.image()))
		fmt.Fprintf(&out, "%s %s epoch %d: %x\n", id, g.State(), g.Epoch, r.AppendTo(nil))
		for _, t := range g.Tombstones() {
			fmt.Fprintf(&out, "  %x\n", t.Key)
		}
	}
	for _, id := range []string{classicGroup, modernGroup} {
		s.offsets.EachOf(id, func(topic string, partition int32, c offsets.Committed) {
			fmt.Fprintf(&out, "%s %s %v %d=%d\n", id, topic, c.TopicID, partition, c.Offset)
		})
	}
	return out.String()
}

// judgeOwners checks that no two up-to-date members read the same partition. A member with an outdated
// generation or epoch may still read a partition that now belongs to another member.
func (s *sim) judgeOwners() {
	owner := map[[2]int32]string{}
	for _, c := range s.classics {
		for _, p := range c.owned {
			key := [2]int32{int32(p), c.gen}
			if other, taken := owner[key]; taken {
				s.fail("partition %d has two owners in generation %d: %s and %s", p, c.gen, other, c.name)
			}
			owner[key] = c.name
		}
	}
	b := s.leader(modernGroup)
	if b == nil || !s.leads(b, modernGroup) {
		return
	}
	epochs := map[string]int32{}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{modernGroup}
	if r := ask(b.svc.ConsumerGroupDescribe, req); r != nil && r.Groups[0].ErrorCode == 0 {
		for _, m := range r.Groups[0].Members {
			epochs[m.MemberID] = m.MemberEpoch
		}
	}
	by := map[int32]*simModern{}
	for _, m := range s.moderns {
		if epoch, member := epochs[m.id]; !member || epoch != m.epoch {
			continue
		}
		for _, p := range m.reads {
			if other := by[p]; other != nil {
				s.fail("partition %d is read by %+v and %+v", p, other.reader, m.reader)
			}
			by[p] = m
		}
	}
}

// probe fetches a group's offsets from a coordinator. If the coordinator is the current leader and
// knows this, all offsets must be present.
func (s *sim) probe(group string) {
	b := s.leader(group)
	if b == nil || !s.leads(b, group) {
		return
	}
	s.fetch(b, group, func(g *kmsg.OffsetFetchResponseGroup) {
		s.note("offsets of %s: %d", group, g.ErrorCode)
		if g.ErrorCode == 0 {
			s.judgeOffsets(group, g)
		} else if g.ErrorCode != loadInProgress && g.ErrorCode != kerr.NotCoordinator.Code {
			s.fail("offsets of %s: error %d", group, g.ErrorCode)
		}
	})
}

func (s *sim) judgeOffsets(group string, g *kmsg.OffsetFetchResponseGroup) {
	s.hit("offsets are fetched")
	for _, p := range g.Topics[0].Partitions {
		if o := s.offset(group, p.Partition); !o.may(p.Offset) {
			s.fail("%s-%d is at %d; %d was acknowledged, later ones are %v", group, p.Partition, p.Offset, o.acked, o.tried)
		}
	}
}
