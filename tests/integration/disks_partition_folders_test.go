package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
)

// The second batch of a producer reaches an empty log before the first one.
func TestSecondBatchCannotBeginALog(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx, cl := rig.Context(t), rig.Client(t, rig.StartNode(t, nil))
		if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "new")); err != nil {
			t.Fatal(err)
		}
		for i, c := range []struct {
			producer int64
			sequence int32
			want     error
		}{{7, 1, kerr.NotEnoughReplicas}, {7, 0, nil}, {7, 1, nil}, {8, 5, nil}} {
			b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: c.producer, Sequence: c.sequence}})
			b.Append(time.Now().UnixMilli(), nil, []byte("v"), nil)
			records, err := b.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			if err := produceBatch(ctx, t, cl, "new", records); !errors.Is(err, c.want) {
				t.Fatalf("batch %d: %v, want %v", i, err, c.want)
			}
		}
	})
}

// The producer has got no answers, and sends its batches again. Their timestamps are years old.
func TestRetriesAfterARestart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"log.retention.ms": "-1"})
		ctx := rig.Context(t)
		if err := rig.TopicCreated(kadm.NewClient(rig.Client(t, srv)).CreateTopic(ctx, 1, 1, nil, "t")); err != nil {
			t.Fatal(err)
		}
		send := func(count int32) {
			t.Helper()
			cl := rig.Client(t, srv)
			for sequence := range count {
				b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: 7, Sequence: sequence}})
				b.Append(1000, nil, []byte("v"), nil)
				records, err := b.Bytes()
				if err := errors.Join(err, produceBatch(ctx, t, cl, "t", records)); err != nil {
					t.Fatalf("batch %d: %v", sequence, err)
				}
			}
			if end := endOffset(ctx, t, kadm.NewClient(cl), "t"); end != int64(count) {
				t.Fatalf("the log ends at %d, want %d", end, count)
			}
		}
		send(8)
		restartWith(t, srv, "t", func(string) error { return nil })
		send(10)
		if err := errors.Join(srv.Kill(), srv.Start()); err != nil {
			t.Fatal(err)
		}
		send(10)
	})
}

// An operator moves a partition's folder to another disk and leaves a symbolic link.
func TestPartitionFolderIsALink(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"gregor.topic.undelete.ms": "1000"})
		ctx, cl := rig.Context(t), rig.Client(t, srv)
		adm, target := kadm.NewClient(cl), filepath.Join(t.TempDir(), "elsewhere")
		if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 1, nil, "linked")); err != nil {
			t.Fatal(err)
		}
		now := time.Now().UnixMilli()
		rig.ProduceAt(ctx, t, cl, "linked", now, now, now)
		var before kadm.Offsets
		before.AddOffset("linked", 0, 2, -1)
		if _, err := adm.DeleteRecords(ctx, before); err != nil {
			t.Fatal(err)
		}
		restartWith(t, srv, "linked", func(folder string) error { return errors.Join(os.Rename(folder, target), os.Symlink(target, folder)) })
		starts, err := adm.ListStartOffsets(ctx, "linked")
		if got, _ := starts.Lookup("linked", 0); err != nil || got.Offset != 2 {
			t.Fatalf("the log starts at %+v, want 2: %v", got, err)
		}

		if _, err := srv.Term(time.Minute); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(target, target+".unmounted"); err != nil {
			t.Fatal(err)
		}
		if err := srv.Start(); err == nil || !strings.Contains(srv.Output(), "restore the target or remove the link") {
			t.Fatalf("start without the target of the link: %v\n%s", err, srv.Output())
		}
		if err := errors.Join(os.Rename(target+".unmounted", target), srv.Start()); err != nil {
			t.Fatal(err)
		}

		if end := endOffset(ctx, t, adm, "linked"); end != 3 {
			t.Fatalf("the log ends at %d, want 3", end)
		}
		if _, err := adm.DeleteTopic(ctx, "linked"); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the files of the deleted topic are removed", func() bool {
			left, err := os.ReadDir(target)
			return err == nil && len(left) == 0
		})
	})
}

func TestNoWarningAfterAKillWithTransactions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx, cl := rig.Context(t), rig.Client(t, srv, kgo.TransactionalID("x"))
		for topic, commit := range map[string]kgo.TransactionEndTry{"committed": kgo.TryCommit, "aborted": kgo.TryAbort} {
			if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, topic)); err != nil {
				t.Fatal(err)
			}
			for _, end := range []kgo.TransactionEndTry{commit, kgo.TryCommit} {
				begin(t, ctx, cl, topic, "v")
				if err := cl.EndTransaction(ctx, end); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := errors.Join(srv.Kill(), srv.Start()); err != nil {
			t.Fatal(err)
		}
		readValues(t, ctx, srv, "committed", kgo.ReadCommitted(), 2)
		readValues(t, ctx, srv, "aborted", kgo.ReadCommitted(), 1)
		if out := srv.Output(); strings.Contains(out, "transaction index") {
			t.Error(out)
		}
	})
}
