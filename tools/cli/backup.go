package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/backup"
)

type backupFlags struct {
	Options
	to  string
	job backup.Options
}

// BackupCommand returns gregor backup.
func BackupCommand() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use: "backup [TOPIC...] --to DIR|URL", Short: "Back up a running cluster to a directory or an object store",
		Long: `Prints what it would copy, and copies it if --execute is given: topics with their settings, users,
ACLs, quotas, the offsets and settings of groups and queues, and the committed records of the named
topics, or of all. A later run copies only new records, also after an interruption. A run only adds
objects, and 'gregor restore --from' can bring back each one. The exit code is 1 if something
could not be read; the rest is then saved. The settings of brokers are not saved.

The user must be allowed to describe all topics, unless you name them. Credentials need ALTER and
CLUSTER_ACTION on the cluster, or without an authorizer a user in super.users. A quota for the
client id gregor-backup limits the rate. The buffers for records take 128 MiB.
A run that cannot read offsets, settings, ACLs or quotas keeps those of the run before. It copies a
partition whole again after an unclean election, or if an object is missing. For 30 days, runs report
a topic that has lost records sooner than its retention explains, unless its name ends in -repartition.

The cluster may run Apache Kafka 2.1 or later. Kafka returns no credentials, so a cluster with users
needs one gregor broker, or --no-secrets. Hosted clusters may hide their quotas and ACLs. Before
Kafka 2.8, use a new target after you recreate a compacted topic. --registry saves the schemas of a
hosted registry with their ids, versions and compatibility levels, but not their modes.`,
		Example: `  gregor backup --to /mnt/backup/kafka --execute
  gregor backup orders payments --to s3://bucket/prefix -b broker:9092 --execute
  gregor backup list --from /mnt/backup/kafka`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error { return f.start(cmd, names, !command.DryRun(cmd)) },
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.to, "to", "", "`directory` of the backup, or a URL such as s3://bucket/prefix; the brokers need no access to it")
	fl.DurationVar(&f.job.Wait, "wait", transfer.DefaultWait, "how long to wait for a leader, a coordinator or the end of a transaction")
	fl.BoolVar(&f.job.NoSecrets, "no-secrets", false, "leave out the users' SCRAM credentials")
	fl.StringVar(&f.RegistryURL, "registry", "", "`URL` of a schema registry whose schemas are saved if the cluster shows no topic _schemas (default: schema.registry.url of the client's properties)")
	fl.BoolVar(&f.job.Deep, "deep", false, "read what earlier runs have copied, and copy damaged topics again")
	command.Previews(cmd, "write the backup")
	for _, sub := range []*cobra.Command{f.listCommand(), f.statusCommand(), f.verifyCommand(), f.pruneCommand()} {
		f.addSubcommand(cmd, sub)
	}
	return cmd
}

func (f *backupFlags) start(cmd *cobra.Command, names []string, execute bool) error {
	switch {
	case f.to == "":
		return human.Usage("name the place of the backup: --to DIR, or --to s3://bucket/prefix")
	case f.job.Wait < 0:
		return human.Usage("--wait must not be negative")
	}
	ctx, stop := untilSignal(cmd)
	defer stop()
	f.job.Topics, f.job.Execute = names, execute
	return f.backUp(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
}

// backUpTopics makes a run with the records of some topics, for a command that is about to delete them. It prints only to
// `stderr`, and returns an error unless the run is complete.
func backUpTopics(ctx context.Context, cluster Options, to string, topics []string, stderr io.Writer) error {
	job := backup.Options{Topics: topics, Wait: transfer.DefaultWait, Execute: true, NoSecrets: true, NoRegistry: true}
	f := backupFlags{Options: cluster, to: to, job: job}
	return f.backUp(ctx, io.Discard, stderr)
}

// backUp makes a run and prints it. It returns an error for everything that the run lacks.
func (f *backupFlags) backUp(ctx context.Context, stdout, stderr io.Writer) error {
	store, err := archive.Open(f.to, os.Getenv)
	if err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	defer store.Close()
	f.job.Cluster, f.job.Notice = &f.Options, printLinesTo(stderr)
	report, err := backup.Run(ctx, store, f.job)
	if err != nil {
		return err
	}
	err = printList(stdout, f.JSON(), report.Topics, "TOPIC\tPARTITIONS\tNEW OFFSETS\tCOPIED\tIN BACKUP\tRESULT", func(r *backup.Result) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s\t%s\t%s", human.Text(r.Topic), r.Partitions, r.NewOffsets, human.Bytes(r.Copied), human.Bytes(r.Bytes), r.Result)
	})
	f.printSummary(stderr, store, report.Run)
	return errors.Join(report.Gaps, err)
}

func (f *backupFlags) printSummary(w io.Writer, store *archive.Store, run *archive.Run) {
	notice := func(format string, args ...any) { fmt.Fprintln(w, human.Text(fmt.Sprintf(format, args...))) }
	notice("Groups and queues: %d. Credentials of users: %d. ACLs: %d. Quotas: %d.", len(run.Groups), len(run.Users), len(run.ACLs), len(run.Quotas))
	if len(run.Users) > 0 && store.IsFolder {
		notice("The backup has secrets: the users' SCRAM credentials. Only the owner can read its files.")
	} else if len(run.Users) > 0 {
		notice("The backup has secrets: the users' SCRAM credentials. The bucket's policy must let only you read it.")
	}
	if f.job.Execute {
		notice("Run %s is in %s.", run.Name, store)
	} else {
		notice("Nothing was written. Add --execute to back up.")
	}
}
