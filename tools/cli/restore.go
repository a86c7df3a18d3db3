package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/tiered/rebuild"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/restore"
)

type restoreFlags struct {
	Options
	configs       []string
	replicas      int16
	execute, deep bool

	store   string
	ofStore rebuild.Options // the flags that work only with --store

	from, untilText string
	ofBackup        restore.Options // the flags that work only with --from
}

const restoreHelp = `With --from, prints what a backup has, and copies it into the cluster if --execute is given: the
named topics with their settings, records and groups, or else all topics, users, ACLs and quotas.
Records keep their offsets. Without --replace, only a topic that never had a record is replaced.
A topic refuses producers until it is complete. After an interruption, run the command again.
With --store, it restores tiered topics from their object store instead.

--until takes the last run before a time, and later records up to the first with a later timestamp.
--offsets-only shows and restores only the offsets and settings of groups and queues.
A queue also gets its dead-letter topic and the notes of redrive, if the cluster does not have them.
With --replace, a group or a queue that is newer than the run begins at the topic's start.
A letter that was redriven after the run counts as not sent. Select letters with 'redrive --since'.
--as refuses while somebody may read the new name in this cluster who may not read the saved one.
The cluster's audit topic is never replaced; restore a saved audit log with --as.
The plan lists each adjustment to this cluster. A topic gets retention.ms=-1 if its retention would
delete restored records at once, and the old brokers' defaults for retention, compaction, message
size and timestamps. Settings of an old Kafka or a vendor are translated or dropped. A topic gets at
most one replica per broker, and is not tiered without a store. Tombstones are kept for another
delete.retention.ms. On a nearly full disk, a replaced topic may not be kept for an undeletion.

With --store, prints the tiered topics that a store has, and creates them if --execute is given. They
keep their ids and offsets, and no record is copied. The brokers must use this store, and the old
cluster must have ended. The store has no configurations, no offsets of groups, and no records
that were only on the brokers' disks. A restored topic keeps its records until you set its retention.
A topic that exists gets the segments that its metadata has lost.
After an interruption, run the command again. A damaged segment is left out, with exit code 1.

--store needs ALTER and DESCRIBE_CONFIGS on the cluster, CREATE and DESCRIBE_CONFIGS on the topics,
and READ and WRITE on __remote_log_metadata. It watches a recently used store for up to 30 s, to see
whether the old cluster runs. Apache Kafka is noticed only if it copies a segment meanwhile.
After --take-over, the old brokers of gregor stop copying and deleting the segments of these topics.
--history newer chooses the log that was served last, for all named topics. The unused history stays
in the store until the log start passes it.
Lost indexes are rebuilt unless they follow a gap, and the former manifest is kept below
gregor-replaced/. To rebuild damaged indexes, move the .indexes object out of the store. If they were
the last segment's, deleted records may return. In the layout of LocalTieredStorage, the segment may
be left out instead.`

// RestoreCommand returns gregor restore.
func RestoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore [TOPIC...] --from DIR|URL | --store URL|FILE", Short: "Restore from a backup or from tiered storage",
		Long: restoreHelp,
		Example: `  gregor restore --from /mnt/backup/kafka --execute
  gregor restore orders --from s3://bucket/prefix --run 12 --as orders-monday --execute
  gregor restore orders --from /mnt/backup/kafka --until 2026-01-31T13:59:00Z --replace --execute
  gregor restore orders --from /mnt/backup/kafka --offsets-only --group billing
  gregor restore --store s3://bucket/prefix -b broker:9092
  gregor restore orders --store server.properties --partitions 12 --replicas 3 --execute`,
		RunE: f.run,
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.store, "store", "", tiered.StoreHelp)
	fl.StringSliceVar(&f.ofStore.IDs, "id", nil, "topic `ids` to choose where the store has several topics of one name, comma separated")
	fl.Int32Var(&f.ofStore.Partitions, "partitions", 0, "`number` of partitions that each topic had (default: up to the last one with a segment)")
	fl.Int16Var(&f.replicas, "replicas", 0, "`number` of replicas of each partition (default: as in the backup, or the broker's default.replication.factor)")
	fl.StringArrayVar(&f.configs, "config", nil, "`key=value` to set for the topics; may be given several times")
	command.Previews(cmd, "restore the topics")
	fl.BoolVar(&f.ofStore.TakeOver, "take-over", false, "restore although another cluster is seen to use the store")
	fl.BoolVar(&f.ofStore.SameStore, "same-store", false, "restore although the brokers have another name for the store, such as another mount point")
	fl.StringVar(&f.ofStore.History, "history", "", "`older` or newer: the log to restore where the store has two of a partition")
	fl.BoolVar(&f.deep, "deep", false, "verify every batch, and not only the sizes of the objects")
	fl.StringVar(&f.from, "from", "", "`directory` or URL that gregor backup has written")
	fl.StringVar(&f.ofBackup.Run, "run", "", "`number` or name of the backup's run (default: the newest that has the named topics)")
	fl.StringVar(&f.ofBackup.As, "as", "", "another `name` for one topic of a backup; groups get no offsets in it")
	fl.StringVar(&f.ofBackup.ConfirmedAccess, "confirm-access", "", confirmAccessHelp)
	fl.BoolVar(&f.ofBackup.NoGroups, "no-groups", false, "leave out the backup's offsets and settings of groups and queues")
	fl.BoolVar(&f.ofBackup.SkipDamaged, "skip-damaged", false, "leave out the records of the backup's damaged objects; the exit code is then 1")
	fl.StringVar(&f.untilText, "until", "", "restore the backup's records before a `time` like 2026-01-31T13:59:00Z (UTC if it has no zone), or a duration like 2h before now")
	fl.BoolVar(&f.ofBackup.Replace, "replace", false, "delete the named topics first, which then wait for their undeletion; with --offsets-only, replace the offsets that groups have. Queues get their saved settings")
	fl.BoolVar(&f.ofBackup.OffsetsOnly, "offsets-only", false, "show the backup's offsets of groups and queues, and give them those that they do not have")
	fl.StringArrayVar(&f.ofBackup.Groups, "group", nil, "`name` of a group or a queue for --offsets-only; may be given several times (default: all)")
	fl.BoolVar(&f.ofBackup.Force, "force", false, "restore a backup although the brokers' disks seem too small")
	return cmd
}

// checkBackupFlags checks the flags that choose what a backup gives.
func (f *restoreFlags) checkBackupFlags(cmd *cobra.Command, names []string) error {
	if cmd.Flags().Changed("until") {
		until, ok := admin.ParseTime(f.untilText)
		if !ok {
			return human.Usage("--until %q: write a time like 2026-01-31T13:59:00Z, or a duration like 2h before now", f.untilText)
		}
		f.ofBackup.Until = until
	}
	ofRecords := []string{"as", "confirm-access", "until", "no-groups", "skip-damaged", "deep", "replicas", "config", "force"}
	switch misplaced := slices.IndexFunc(ofRecords, cmd.Flags().Changed); {
	case f.ofBackup.OffsetsOnly && misplaced >= 0:
		return human.Usage("--%s does not work with --offsets-only", ofRecords[misplaced])
	case len(f.ofBackup.Groups) > 0 && !f.ofBackup.OffsetsOnly:
		return human.Usage("--group works only with --offsets-only")
	case f.ofBackup.Replace && len(names)+len(f.ofBackup.Groups) == 0:
		return human.Usage("--replace needs the names of the topics")
	}
	return nil
}

// check returns the configuration of the topics, or a usage error.
func (f *restoreFlags) check(cmd *cobra.Command, names []string) (map[string]string, error) {
	other, itsFlags := "--from", []string{"run", "as", "confirm-access", "no-groups", "skip-damaged", "until", "replace", "offsets-only", "group", "force"}
	if f.from != "" {
		other, itsFlags = "--store", []string{"id", "partitions", "take-over", "same-store", "history"}
	}
	switch misplaced := slices.IndexFunc(itsFlags, cmd.Flags().Changed); {
	case (f.store == "") == (f.from == ""):
		return nil, human.Usage("either name the backup with --from DIR|URL, or name the store of tiered topics with --store URL|FILE")
	case misplaced >= 0:
		return nil, human.Usage("--%s works only with %s", itsFlags[misplaced], other)
	case cmd.Flags().Changed("as") && (f.ofBackup.As == "" || len(names) != 1):
		return nil, human.Usage("--as needs a new name, and exactly one topic")
	case f.ofStore.History != "" && f.ofStore.History != rebuild.Older && f.ofStore.History != rebuild.Newer:
		return nil, human.Usage("--history must be older or newer")
	case slices.Contains(names, ""):
		return nil, human.Usage("the name of a topic is empty")
	case cmd.Flags().Changed("partitions") && (f.ofStore.Partitions < 1 || f.ofStore.Partitions > rebuild.MaxPartitions):
		return nil, human.Usage("--partitions must be from 1 to %d", rebuild.MaxPartitions)
	case cmd.Flags().Changed("replicas") && f.replicas < 1:
		return nil, human.Usage("--replicas must be at least 1; omit it for the broker's default")
	}
	configs := map[string]string{}
	for _, c := range f.configs {
		key, value, err := config.ParsePair(c)
		if configs[key] = value; err != nil {
			return nil, human.Usage("--config %v", err)
		}
		if f.store != "" && key == prop.RemoteStorageEnable.Name() && !tiered.IsTiered(configs) {
			return nil, human.Usage("--config %s: the records of a restored topic stay in remote storage", c)
		}
	}
	if _, err := command.WantsJSON(f.Output); err != nil {
		return nil, err
	}
	return configs, f.checkBackupFlags(cmd, names)
}

func (f *restoreFlags) run(cmd *cobra.Command, names []string) error {
	f.execute = !command.DryRun(cmd)
	configs, err := f.check(cmd, names)
	if err != nil {
		return err
	}
	if f.from != "" {
		return f.restoreBackup(cmd, names, configs)
	}
	return f.restoreStore(cmd, names, configs)
}

// nameCluster is the BeforeChange callback of both kinds of restore.
func (f *restoreFlags) nameCluster(ctx context.Context, cl *kgo.Client) error {
	return f.NameCluster(ctx, f.cmd, cl)
}
