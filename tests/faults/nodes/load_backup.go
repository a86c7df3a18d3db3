package nodes

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	saved "github.com/gregorbroker/gregor/tools/transfer/archive"
)

const (
	backupTopic = "backup"
	// maxCopies bounds the topics that are restored during the faults.
	maxCopies = 8
)

// startBackup backs topics up again and again, and restores some runs beside the original. Time limits interrupt both commands.
// It also copies topics of other workloads, and prunes beside both commands.
func startBackup(r *run) (func() error, error) {
	own, err := r.newStream(backupTopic, 2)
	if err != nil {
		return nil, err
	}
	own.newProducer("", load.Idempotent).produce(2)
	b := &backups{r: r, folder: filepath.Join(r.dir, "backup")}
	if b.app, err = startPurgingApp(r); err != nil {
		return nil, err
	}
	var copies []*restoredCopy
	rnd := random(r.seed, "backups")
	repeat := func(ctx context.Context) {
		r.every(ctx, r.session(), func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond<<rnd.IntN(12))
			defer cancel()
			if n, began := len(copies), r.now(); n > 0 && !copies[n-1].done {
				_ = b.restore(ctx, copies[n-1]) // it is repeated
			} else if b.save(ctx) == nil && n < maxCopies && rnd.IntN(1+n) == 0 {
				copies = append(copies, &restoredCopy{of: own, name: fmt.Sprint("copy-", n), began: began})
			}
		})
	}
	r.calm = append(r.calm, sync.OnceValue(func() error { // all workloads have their topics by then
		for _, s := range r.streams {
			if s.tiered || slices.Contains([]string{backupTopic, jobsTopic, resultsTopic, "transactions", "compaction", "deletions"}, s.topic) {
				b.streams = append(b.streams, s)
			}
		}
		r.write(repeat)
		r.write(b.keepPruning)
		return nil
	}))
	return func() error { return b.judge(copies) }, os.RemoveAll(b.folder)
}

type backups struct {
	r       *run
	folder  string
	streams []*stream
	app     *purgingApp
	newest  string // the last run that was complete
}

// restoredCopy is a topic that gets the newest run, which began at a time. No other run is made until it is done.
type restoredCopy struct {
	of          *stream
	name        string
	began       int64
	done, whole bool
}

func (b *backups) command(ctx context.Context, cmd *cobra.Command, args ...string) error {
	var notices strings.Builder
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(append(args, "--execute"))
	cmd.SetOut(io.Discard)
	cmd.SetErr(&notices)
	err := cmd.ExecuteContext(cli.WithConnection(ctx, dial.Connection{Brokers: b.r.addresses(), Dialer: b.r.dialer()}))
	b.r.logs.note(fmt.Sprintf("gregor %s: %v: %q", cmd.Name(), err, notices.String()))
	return err
}

func (b *backups) save(ctx context.Context) error {
	args := []string{"--to", b.folder, "--no-secrets"} // without an authorizer, only super users may read the credentials
	for _, s := range b.streams {
		args = append(args, s.topic)
	}
	if err := b.command(ctx, cli.BackupCommand(), args...); err != nil {
		return err
	}
	b.checkNewest()
	return nil
}

// checkNewest judges the run that has just ended. No prune removes it, or any of its objects.
func (b *backups) checkNewest() {
	ctx := context.Background()
	store, err := saved.Open(b.folder, os.Getenv)
	if err != nil {
		b.r.violate("wrong-backup: %v", err)
		return
	}
	defer store.Close()
	names, err := store.Runs(ctx)
	var newest *saved.Run
	if err == nil {
		newest, err = store.Choose(ctx, names, "", func(*saved.Run) error { return nil })
	}
	for i := 0; err == nil && i < len(newest.Topics); i++ {
		err = store.Check(ctx, newest.Topics[i], false)
	}
	if err != nil {
		b.r.violate("wrong-backup: the newest run cannot be read: %v", err)
		return
	}
	b.newest = newest.Name
	b.app.check(newest)
}

func (b *backups) keepPruning(ctx context.Context) {
	rnd := random(b.r.seed, "prunes")
	b.r.every(ctx, b.r.session()/2, func(ctx context.Context) {
		// In virtual time, the leases of killed runs would never end: files have the times of the real clock.
		leases, _ := filepath.Glob(filepath.Join(b.folder, "*", "progress", "*"))
		for _, name := range leases {
			if info, err := os.Stat(name); err == nil && info.ModTime().After(time.Now()) {
				_ = os.Chtimes(name, time.Now(), time.Now()) // at worst, more is kept
			}
		}
		keep := time.Duration(rnd.IntN(5)) * b.r.session()
		err := b.command(ctx, cli.BackupCommand(), "prune", "--from", b.folder, "--keep", keep.String())
		if saved.IsDamage(err) {
			b.r.violate("wrong-backup: prune: %v", err)
		}
	})
}

func (b *backups) restore(ctx context.Context, c *restoredCopy) error {
	// Without --run, a restore refuses a topic that has just deleted nearly all of its records.
	err := b.command(ctx, cli.RestoreCommand(), c.of.topic, "--from", b.folder, "--run", b.newest,
		"--as", c.name, "--replicas", fmt.Sprint(b.r.replicas()),
		"--config", "cleanup.policy=delete", "--config", "retention.ms=-1", "--config", "retention.bytes=-1")
	c.done = err == nil
	return err
}

// judge makes a last run, which continues those of the faults, and compares all copies with their originals.
func (b *backups) judge(copies []*restoredCopy) error {
	ctx, cancel := context.WithTimeout(b.r.reading, 5*b.r.patience)
	defer cancel()
	if n := len(copies); n > 0 && !copies[n-1].done {
		if err := b.restore(ctx, copies[n-1]); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
	}
	if err := b.save(ctx); err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	for _, s := range b.streams {
		copies = append(copies, &restoredCopy{of: s, name: "copy-of-" + s.topic, whole: true})
		if err := b.restore(ctx, copies[len(copies)-1]); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
	}
	b.r.say("%d restored topics are compared", len(copies))
	for _, c := range copies {
		originals, err := c.of.readReplicas(true)
		if err != nil {
			return err
		}
		restored, err := (&stream{r: b.r, topic: c.name, parts: make([]history.Partition, len(originals))}).readReplicas(false)
		if err != nil {
			return err
		}
		for p, replicas := range restored {
			for _, got := range replicas {
				c.of.edit(int32(p), func(h *history.Partition) { c.compare(h, originals[p][0], got) })
			}
		}
	}
	return os.RemoveAll(b.folder)
}

// compare checks one replica of the copy. The original's log is checked against its history elsewhere.
func (c *restoredCopy) compare(h *history.Partition, original, got history.Log) {
	for _, s := range h.Sends {
		if s.Outcome == history.OK && s.Completed < c.began && s.Offset >= got.End {
			c.of.r.violate("short-backup: %s of %s ends at %d, but offset %d was acknowledged before the run", c.name, h.Name, got.End, s.Offset)
			return
		}
	}
	visible := func(log history.Log) map[uint64]history.Record {
		all := map[uint64]history.Record{}
		for _, record := range log.Records {
			switch {
			case record.Offset < original.Start || !c.whole && record.Offset >= got.End:
			case !h.Compacted:
				all[uint64(record.Offset)] = record
			case record.Tombstone:
				delete(all, record.Key)
			default:
				all[record.Key] = record
			}
		}
		return all
	}
	if want, has := visible(original), visible(got); !maps.Equal(want, has) {
		c.of.r.violate("wrong-backup: %s of %s on broker %d differs; it has %d records, and the original %d", c.name, h.Name, got.Replica, len(has), len(want))
	}
}
