package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Offsets that a client sets from outside the group are recorded. Those of members are not, nor is the steady
// progress of a consumer that assigns its partitions itself.
func TestOffsetsOfAdminClientsAreRecorded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file})
		ctx, adm := rig.Context(t), rig.AdminOf(t, srv)
		if err := errors.Join(rig.TopicCreated(adm.CreateTopic(ctx, 1, 1, nil, "t")), rig.Client(t, srv).ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
			t.Fatal(err)
		}
		recorded := func(text string) int {
			log, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			return strings.Count(string(log), text)
		}
		member := rig.Client(t, srv, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
		if err := errors.Join(member.PollFetches(ctx).Err(), member.CommitUncommittedOffsets(ctx)); err != nil || recorded("OffsetCommit") > 0 {
			t.Fatalf("the commit of a member: %v, %d lines", err, recorded("OffsetCommit"))
		}
		set := func(offset int64) error {
			var o kadm.Offsets
			o.AddOffset("t", 0, offset, -1)
			return adm.CommitAllOffsets(ctx, "g", o)
		}
		if set(0) == nil {
			t.Fatal("the offset of a group with a member was set")
		}
		rig.Until(t, "the failure in the log", func() bool { return recorded(`"request":"OffsetCommit","error":"`) == 1 })
		member.Close()
		for offset := range int64(150) {
			if err := set(100 + offset); err != nil {
				t.Fatal(err)
			}
		}
		if err := set(7); err != nil {
			t.Fatal(err)
		}
		if recorded(`"old":{"g t-0":100}`) != 1 || recorded(`"old":{"g t-0":249}`) != 1 || recorded(`"Topic":"t"`) != 101 {
			log, _ := os.ReadFile(file)
			t.Errorf("want the first 100 commits and the one that moves back:\n%s", log)
		}
	})
}
