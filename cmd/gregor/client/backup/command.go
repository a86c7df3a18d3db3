// Package backup implements gregor backup, and has the format that gregor restore reads. docs/internals/backups.md has the design.
//
//	run        what one run saves
//	store      the objects of a backup
//	folder     writes them to a folder
//	describe   reads everything but the records from the cluster
//	offsets    reads the offsets of a group or a queue
//	copy       copies the partitions, several at a time
//	partition  copies one partition, and notices that its log has changed
//	leader     finds the leader of a partition, and repeats requests
//	waits      bounds the time for that
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/storage/objects"
)

// DefaultWait is the default time for which a backup or a restore waits for a leader or a transaction. It exceeds the time after which
// a coordinator aborts the transaction of a Java client that has died.
const DefaultWait = 75 * time.Second

type flags struct {
	client.Options
	to                       string
	wait                     time.Duration
	execute, noSecrets, deep bool
}

// Result is what a run does with a topic. Its JSON names must not change, because scripts use them.
type Result struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	NewOffsets int64  `json:"newOffsets"` // that the last run lacks
	Copied     int64  `json:"copied"`     // bytes
	Bytes      int64  `json:"bytes"`      // in the backup
	Result     string `json:"result"`     // possible, saved, incomplete, deleted, or skipped if its records were not chosen
}

// job is one run of the command.
type job struct {
	*flags
	cl      *kgo.Client
	store   *Store
	stderr  io.Writer
	last    *Run // the newest run
	resumed *Run // an interrupted run after it, or else the same

	free  chan []byte             // buffers for segments
	abort context.CancelCauseFunc // ends the run after a failure of the store
	waits Waits

	mu      sync.Mutex // guards the partitions of run, the results, the offsets and stderr
	run     *Run
	results map[string]*Result
	offsets map[string][]Offset // by topic
}

// Command returns gregor backup.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "backup [TOPIC...] --to FOLDER|URL", Short: "Copy a running cluster to a folder or an object store",
		Long: `Prints what it would copy, and copies it if --execute is given: topics with their settings, users,
ACLs, quotas, the offsets and settings of groups and queues, and the committed records of the named
topics, or of all. A later run copies only new records, also after an interruption. No run deletes
anything, and 'gregor restore --from' can bring back each one. The exit code is 1 if something
could not be read; the rest is then saved. The settings of brokers are not saved.`,
		Example: `  gregor backup --to /mnt/backup/kafka --execute
  gregor backup orders payments --to s3://bucket/prefix -b broker:9092 --execute`,
		RunE: f.start,
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.to, "to", "", "`folder` of the backup, or a URL such as s3://bucket/prefix; the brokers need no access to it")
	fl.DurationVar(&f.wait, "wait", DefaultWait, "how long to wait for a leader, a coordinator or the end of a transaction")
	fl.BoolVar(&f.noSecrets, "no-secrets", false, "leave out the users' SCRAM credentials")
	fl.BoolVar(&f.deep, "deep", false, "read what earlier runs have copied, and copy damaged partitions again")
	command.Previews(cmd, "write the backup")
	return cmd
}

func (f *flags) start(cmd *cobra.Command, names []string) (err error) {
	f.execute = !command.DryRun(cmd)
	switch {
	case f.to == "":
		return human.Usage("name the place of the backup: --to FOLDER, or --to s3://bucket/prefix")
	case f.wait < 0:
		return human.Usage("--wait must not be negative")
	}
	j := &job{flags: f, stderr: cmd.ErrOrStderr(), results: map[string]*Result{}, offsets: map[string][]Offset{}}
	if j.store, err = Open(f.to); err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	defer j.store.Close()
	if j.cl, err = f.Open(); err != nil {
		return err
	}
	defer j.cl.Close()
	ctx := cmd.Context()
	if !client.IsEmbedded(ctx) {
		var stop func()
		ctx, stop = command.UntilSignal(ctx)
		defer stop()
	}
	if err := j.readEarlierRuns(ctx); err != nil {
		return fmt.Errorf("%s: %w", j.store, err)
	}
	if err := j.describe(ctx, names); err != nil {
		return f.Error(err)
	}
	if copies := j.plan(ctx); f.execute {
		if err := j.copyAll(ctx, copies); err != nil {
			return fmt.Errorf("%w; the run is not finished, and the same command continues it", err)
		}
	}
	return j.print(cmd.OutOrStdout())
}

// readEarlierRuns finds what need not be copied again, and begins the new run.
func (j *job) readEarlierRuns(ctx context.Context) error {
	names, err := j.store.Runs(ctx)
	if err != nil {
		return err
	}
	number, now := 1, time.Now().UTC()
	if len(names) > 0 {
		number += RunNumber(names[0])
	}
	j.run = &Run{Format: format, Name: runName(number, now), Time: now, Groups: map[string]map[string]string{}}
	for i := 0; i < len(names) && j.last == nil; i++ {
		if j.last, err = j.store.Run(ctx, names[i]); errors.Is(err, ErrDamaged) {
			j.notice("%v, and is not used.", err)
		} else if err != nil {
			return err
		}
	}
	j.last = cmp.Or(j.last, &Run{})
	j.resumed, err = j.store.read(ctx, progressKey)
	if err != nil && !errors.Is(err, objects.ErrNotFound) && !errors.Is(err, ErrDamaged) {
		return err
	}
	if err != nil || RunNumber(j.resumed.Name) < number {
		j.resumed = j.last
	}
	return nil
}

func (j *job) notice(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintln(j.stderr, human.Text(fmt.Sprintf(format, args...)))
}

// print returns an error for everything that the run lacks.
func (j *job) print(stdout io.Writer) error {
	var errs []error
	for _, text := range slices.Concat(j.run.Lacks, j.run.GroupLacks) {
		errs = append(errs, errors.New("the backup lacks "+text))
	}
	for _, t := range j.run.Topics {
		r, err := j.results[t.Name], t.Incomplete()
		switch r.Bytes = t.Bytes(); {
		case r.Result == skipped:
		case err != nil:
			r.Result, errs = incomplete, append(errs, err)
		case j.execute:
			r.Result = saved
		}
	}
	list := slices.SortedFunc(maps.Values(j.results), func(a, b *Result) int { return strings.Compare(a.Topic, b.Topic) })
	if j.JSON() {
		errs = append(errs, command.JSON(stdout, list))
	} else {
		errs = append(errs, command.Table(stdout, func(w io.Writer) {
			fmt.Fprintln(w, "TOPIC\tPARTITIONS\tNEW OFFSETS\tCOPIED\tIN BACKUP\tRESULT")
			for _, r := range list {
				fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", human.Text(r.Topic), r.Partitions, r.NewOffsets, human.Bytes(r.Copied), human.Bytes(r.Bytes), r.Result)
			}
		}))
	}
	j.notice("Groups and queues: %d. Credentials of users: %d. ACLs: %d. Quotas: %d.", len(j.run.Groups), len(j.run.Users), len(j.run.ACLs), len(j.run.Quotas))
	if len(j.run.Users) > 0 && j.store.isFolder {
		j.notice("The backup has secrets: the users' SCRAM credentials. Only the owner can read its files.")
	} else if len(j.run.Users) > 0 {
		j.notice("The backup has secrets: the users' SCRAM credentials. The bucket's policy must let only you read it.")
	}
	if j.execute {
		j.notice("Run %s is in %s.", j.run.Name, j.store)
	} else {
		j.notice("Nothing was written. Add --execute to back up.")
	}
	return errors.Join(errs...)
}

// The values of Result.Result.
const (
	possible   = "possible"
	saved      = "saved"
	incomplete = "incomplete"
	deleted    = "deleted"
	skipped    = "skipped"
)
