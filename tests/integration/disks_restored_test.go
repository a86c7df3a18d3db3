package integration

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func endOffset(ctx context.Context, t *testing.T, adm *kadm.Client, topic string) int64 {
	t.Helper()
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, 0)
	return end.Offset
}

// restartWith stops the node cleanly, changes the partition's files and starts the node again.
func restartWith(t *testing.T, srv *node.Server, topic string, change func(folder string) error) {
	t.Helper()
	if _, err := srv.Term(time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := change(filepath.Join(srv.LogDir(), topic+"-0")); err != nil {
		t.Fatal(err)
	}
	if err := srv.Start(); err != nil {
		t.Fatal(err)
	}
}

// TestRestoredPartition replaces the files of a partition by an older copy. The files are then older
// than the node's checkpoints. In one case the end of the last batch is missing too. The node must
// serve the partition and append new records at its end. It must also write to its log that records
// are missing.
func TestRestoredPartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx := rig.Context(t)
		cl := rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, "restored"); err != nil {
			t.Fatal(err)
		}
		rig.ProduceAt(ctx, t, cl, "restored", 1, 2, 3)
		older := filepath.Join(t.TempDir(), "copy")
		restartWith(t, srv, "restored", func(folder string) error { return os.CopyFS(older, os.DirFS(folder)) })
		for _, c := range []struct {
			torn int64
			end  int64
		}{{0, 3}, {10, 2}} {
			rig.ProduceAt(ctx, t, cl, "restored", 4, 5, 6)
			restartWith(t, srv, "restored", func(folder string) error {
				log := filepath.Join(older, "00000000000000000000.log")
				st, err := os.Stat(log)
				if err != nil {
					return err
				}
				return errors.Join(os.Truncate(log, st.Size()-c.torn), os.RemoveAll(folder), os.CopyFS(folder, os.DirFS(older)))
			})
			if end := endOffset(ctx, t, adm, "restored"); end != c.end {
				t.Errorf("%d bytes torn: the log ends at %d, want %d", c.torn, end, c.end)
			}
			rig.ProduceAt(ctx, t, cl, "restored", 7)
			if end := endOffset(ctx, t, adm, "restored"); end != c.end+1 {
				t.Errorf("%d bytes torn: after another record the log ends at %d", c.torn, end)
			}
		}
		if !strings.Contains(srv.Output(), "records that were flushed are missing") {
			t.Error("the log does not say that records are missing")
		}
	})
}

// TestListOffsetsBesideDamage checks that a search by time finds a record before a damaged batch, and
// that a fetch of the damaged batch returns an error. A search for the largest timestamp must ignore
// deleted records.
func TestListOffsetsBesideDamage(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx := rig.Context(t)
		cl := rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, "times"); err != nil {
			t.Fatal(err)
		}
		rig.ProduceAt(ctx, t, cl, "times", 9000, 1000, 2000, 3000, 4000)
		deleted := kadm.Offsets{}
		deleted.AddOffset("times", 0, 1, -1)
		if _, err := adm.DeleteRecords(ctx, deleted); err != nil {
			t.Fatal(err)
		}
		largest, err := adm.ListMaxTimestampOffsets(ctx, "times")
		if err != nil {
			t.Fatal(err)
		}
		if o, _ := largest.Lookup("times", 0); o.Err != nil || o.Offset != 4 || o.Timestamp != 4000 {
			t.Errorf("largest timestamp: %+v", o)
		}
		restartWith(t, srv, "times", func(folder string) error {
			log := filepath.Join(folder, "00000000000000000000.log")
			b, err := os.ReadFile(log)
			if err == nil {
				b[len(b)-20] ^= 1 // damage the value of the last record
				err = os.WriteFile(log, b, 0o644)
			}
			return err
		})
		found, err := adm.ListOffsetsAfterMilli(ctx, 3000, "times")
		if err != nil {
			t.Fatal(err)
		}
		if o, _ := found.Lookup("times", 0); o.Err != nil || o.Offset != 3 {
			t.Errorf("the record before the damage: %+v", o)
		}
		reader := rig.Client(t, srv, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"times": {0: kgo.NewOffset().At(4)}}), kgo.KeepRetryableFetchErrors())
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); !errors.Is(err, kerr.CorruptMessage) || fetches.NumRecords() > 0 {
			t.Errorf("the damaged batch: %d records, %v", fetches.NumRecords(), err)
		}
	})
}
