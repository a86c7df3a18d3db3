package integration

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A disk damages a batch. The broker replaces the batch by a copy from another replica, at the latest
// after a consumer has tried to read the batch and got an error.
func TestDamagedBatchIsCopiedFromAnotherReplica(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes, adm := rig.ThreeNodes(t, nil)
		ctx, cl := rig.Context(t), rig.ClusterClient(t, nodes, kgo.DefaultProduceTopic("replicated"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		const records = 50
		for i := range records {
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: bytes.Repeat([]byte{byte(i)}, 100)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		first := rig.PartitionsOf(t, ctx, adm, "replicated")[0].Replicas[0]
		leader := nodes[slices.IndexFunc(nodes, func(s *node.Server) bool { return s.ID() == int(first) })]
		if code, err := leader.Term(time.Minute); err != nil || code != 0 {
			t.Fatal(code, err)
		}
		files, _ := filepath.Glob(filepath.Join(leader.Dir(), "*", "replicated-0", "*.log"))
		data, err := os.ReadFile(files[0])
		if err == nil {
			data[len(data)/2] ^= 1
			err = os.WriteFile(files[0], data, 0o600)
		}
		if err := errors.Join(err, leader.Start()); err != nil {
			t.Fatal(err)
		}
		inSync(t, nodes)
		if _, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"replicated": {0: {}}}); err != nil {
			t.Fatal(err)
		}
		for _, s := range nodes { // a former leader that does not know of the election yet would return its undamaged copy
			adm := rig.AdminOf(t, s)
			rig.Until(t, "the preferred leader", func() bool { return rig.PartitionsOf(t, ctx, adm, "replicated")[0].Leader == first })
		}
		consumer := rig.ClusterClient(t, nodes, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"replicated": {0: kgo.NewOffset().AtStart()}}))
		for read := 0; read < records; {
			fetches := consumer.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) {
				if !errors.Is(err, kerr.CorruptMessage) {
					t.Fatalf("after %d records: %v", read, err)
				}
			})
			fetches.EachRecord(func(r *kgo.Record) {
				if r.Offset != int64(read) || !bytes.Equal(r.Value, bytes.Repeat([]byte{byte(read)}, 100)) {
					t.Fatalf("record %d: %d, %x", read, r.Offset, r.Value)
				}
				read++
			})
		}
		// The broker writes this line shortly after it has replaced the batch.
		rig.Until(t, "a log line about the replaced batch", func() bool { return strings.Contains(leader.Output(), "A damaged batch was replaced") })
	})
}
