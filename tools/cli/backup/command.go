// Package backup implements gregor backup. Package tools/transfer/archive has the format, and docs/internals/backups.md the design.
//
//	job        one run, in rounds
//	describe   reads everything but the records from the cluster
//	groups     reads the offsets and settings of groups and queues
//	copy       copies the topics, several at a time
//	portion    copies some partitions of a topic into packs
//	registry   saves the schemas of a registry that shows no topic
//	renew      decides when a topic is copied whole again
//	place      what the subcommands share
//	list, status, verify, prune   the subcommands, which need no cluster
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

type flags struct {
	cli.Options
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

// The values of Result.Result.
const (
	possible   = "possible"
	saved      = "saved"
	incomplete = "incomplete"
	deleted    = "deleted"
	skipped    = "skipped"
)

// Command returns gregor backup.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "backup [TOPIC...] --to FOLDER|URL", Short: "Copy a running cluster to a folder or an object store",
		Long: `Prints what it would copy, and copies it if --execute is given: topics with their settings, users,
ACLs, quotas, the offsets and settings of groups and queues, and the committed records of the named
topics, or of all. A later run copies only new records, also after an interruption. A run only adds
objects, and 'gregor restore --from' can bring back each one. The exit code is 1 if something
could not be read; the rest is then saved. The settings of brokers are not saved.`,
		Example: `  gregor backup --to /mnt/backup/kafka --execute
  gregor backup orders payments --to s3://bucket/prefix -b broker:9092 --execute
  gregor backup list --from /mnt/backup/kafka`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error { return f.start(cmd, names, !command.DryRun(cmd)) },
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.to, "to", "", "`folder` of the backup, or a URL such as s3://bucket/prefix; the brokers need no access to it")
	fl.DurationVar(&f.wait, "wait", transfer.DefaultWait, "how long to wait for a leader, a coordinator or the end of a transaction")
	fl.BoolVar(&f.noSecrets, "no-secrets", false, "leave out the users' SCRAM credentials")
	fl.StringVar(&f.RegistryURL, "registry", "", "`URL` of a schema registry whose schemas are saved if the cluster shows no topic _schemas (default: schema.registry.url of the client's properties)")
	fl.BoolVar(&f.deep, "deep", false, "read what earlier runs have copied, and copy damaged topics again")
	command.Previews(cmd, "write the backup")
	for _, sub := range []*cobra.Command{f.listCommand(), f.statusCommand(), f.verifyCommand(), f.pruneCommand()} {
		f.addSubcommand(cmd, sub)
	}
	return cmd
}

// Save makes a run with the records of some topics, for a command that is about to delete them. It prints only to `stderr`,
// and returns an error unless the run is complete.
func Save(ctx context.Context, cluster *cli.Options, to string, topics []string, stderr io.Writer) error {
	j := newJob(&flags{Options: *cluster, to: to, wait: transfer.DefaultWait, execute: true, noSecrets: true}, topics, stderr)
	if err := j.open(); err != nil {
		return err
	}
	defer j.close()
	if err := j.do(ctx); err != nil {
		return err
	}
	return j.print(io.Discard)
}

func (j *job) open() (err error) {
	if j.store, err = archive.Open(j.to, os.Getenv); err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	if j.cl, err = j.Open(); err != nil {
		j.store.Close()
	}
	return err
}

func (j *job) close() {
	j.cl.Close()
	j.store.Close()
}

func (f *flags) start(cmd *cobra.Command, names []string, execute bool) (err error) {
	f.execute = execute
	switch {
	case f.to == "":
		return human.Usage("name the place of the backup: --to FOLDER, or --to s3://bucket/prefix")
	case f.wait < 0:
		return human.Usage("--wait must not be negative")
	}
	j := newJob(f, names, cmd.ErrOrStderr())
	if err := j.open(); err != nil {
		return err
	}
	defer j.close()
	ctx := cmd.Context()
	if !cli.IsEmbedded(ctx) {
		var stop func()
		ctx, stop = command.UntilSignal(ctx)
		defer stop()
	}
	if err := j.openRegistry(ctx); err != nil {
		return err
	}
	if j.registry != nil {
		defer j.registry.Close()
	}
	if err := j.do(ctx); err != nil {
		return err
	}
	return j.print(cmd.OutOrStdout())
}

// print returns an error for everything that the run lacks.
func (j *job) print(stdout io.Writer) error {
	var errs []error
	for _, gap := range j.run.Gaps() {
		errs = append(errs, errors.New(gap))
	}
	for _, t := range j.run.Topics {
		r := j.results[t.Name]
		r.Partitions, r.Bytes = len(t.Partitions), t.Bytes()
		switch {
		case r.Result == skipped:
		case t.Incomplete() != nil:
			r.Result = incomplete
		case j.execute:
			r.Result = saved
		}
	}
	list := slices.SortedFunc(maps.Values(j.results), func(a, b *Result) int { return strings.Compare(a.Topic, b.Topic) })
	errs = append(errs, printList(stdout, j.JSON(), list, "TOPIC\tPARTITIONS\tNEW OFFSETS\tCOPIED\tIN BACKUP\tRESULT", func(r *Result) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s\t%s\t%s", human.Text(r.Topic), r.Partitions, r.NewOffsets, human.Bytes(r.Copied), human.Bytes(r.Bytes), r.Result)
	}))
	j.notice("Groups and queues: %d. Credentials of users: %d. ACLs: %d. Quotas: %d.", len(j.run.Groups), len(j.run.Users), len(j.run.ACLs), len(j.run.Quotas))
	if len(j.run.Users) > 0 && j.store.IsFolder {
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
