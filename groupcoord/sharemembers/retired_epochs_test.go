package sharemembers

import (
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// compacted keeps the last record of each key, and no tombstones.
func compacted(log []runtime.Record) (kept []runtime.Record) {
	for i, r := range log {
		hasSameKey := func(later runtime.Record) bool { return slices.Equal(later.Key, r.Key) }
		if r.Value != nil && !slices.ContainsFunc(log[i+1:], hasSameKey) {
			kept = append(kept, r)
		}
	}
	return kept
}

// use resets a group's offsets, or lets a member join and leave. It returns the state epochs that the group requests.
func (m *machine) use(group string) (epochs []int32) {
	apply := func(d Decision) {
		if m.append(d) && d.Initialize != nil {
			epochs = append(epochs, d.Initialize.Epoch)
			m.answerRequest()
		}
	}
	if m.draw("resets", 1) == 0 {
		partitions := make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)
		topics := []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t0", Partitions: partitions}}
		_, d, _ := m.gs.AlterOffsets(&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: topics}, m.at)
		apply(d)
		return epochs
	}
	for _, epoch := range []int32{modern.EpochJoin, modern.EpochLeave} {
		r := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "m", MemberEpoch: epoch}
		r.SubscribedTopicNames = []string{"t0"}
		_, d, _ := m.gs.Heartbeat(&HeartbeatRequest{Req: r}, m.at)
		apply(d)
	}
	return epochs
}

// Groups are created and deleted, also in one batch. Appends fail, the clock steps, and new coordinators load a
// compacted log.
func TestRecreatedGroupReusesNoStateEpoch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &machine{t: t, gs: New(testConfig()), image: &testImage{topics: map[string]modern.Topic{}}}
		m.topic(0, 2)
		m.move()
		names := []string{"a", "b", "c"}
		used, deleted := map[string]int32{}, map[string]int32{} // the highest state epochs
		for range 60 {
			m.at.Now = 1_000_000 + int64(m.draw("clock", 1_000_000))
			switch m.draw("op", 5) {
			case 0:
				m.log = compacted(m.log)
				m.move()
			case 1:
				var batch Decision
				for _, name := range rapid.Permutation(names).Draw(t, "order")[m.draw("spared", 2):] {
					if g := m.gs.Get(name); g != nil {
						batch.Records = append(batch.Records, g.Tombstones()...)
					}
				}
				m.fail = m.draw("fails", 3) == 0
				m.append(batch)
				m.fail = false
			default:
				name := names[m.draw("group", 2)]
				if m.gs.Get(name) == nil {
					deleted[name] = used[name]
				}
				for _, epoch := range m.use(name) {
					if epoch <= deleted[name] || epoch < used[name] {
						t.Fatalf("%s uses epoch %d after %d; deleted: %d", name, epoch, used[name], deleted[name])
					}
					used[name] = epoch
				}
			}
		}
	})
}

func TestEpochOfANewGroupDoesNotOverflow(t *testing.T) {
	gs := New(testConfig())
	gs.ReplayRetiredEpoch(&records.RetiredShareEpochValue{Epoch: math.MaxInt32 - 1})
	if epoch := gs.createGroup("g").Epoch; epoch != modern.FirstEpoch {
		t.Errorf("the group begins at epoch %d", epoch)
	}
}
