// Package restore implements gregor restore. With --from it copies a backup into the cluster (from_backup*.go). With --store it
// rebuilds tiered topics from their objects, and copies no record:
//
//	plan   → scans the store, and chooses the segments of each partition; histories.go separates two logs of one partition
//	run    → writes their records to __remote_log_metadata, and creates the topics with their old ids
//	         unreadable.go accounts for the segments that the scan could not describe
//	refill → finds the segments that close gaps in topics that exist
//	owners → refuses the store of a cluster that runs, and a store that the brokers do not use
//	verify → checks the objects, and rebuilds missing indexes
//	print  → the table, and the warnings
package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

type flags struct {
	cli.Options
	store             string
	ids, configs      []string
	partitions        int32
	replicas          int16
	execute, takeOver bool
	history           string
	deep, sameStore   bool

	from, runName, as     string
	noGroups, skipDamaged bool
	untilText             string
	until                 time.Time // zero without the flag
	replace, force        bool
	offsetsOnly           bool
	groups                []string
}

// Command returns gregor restore.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "restore [TOPIC...] --from FOLDER|URL | --store URL|FILE", Short: "Bring back a backup, or tiered topics from their store",
		Long: `With --from, prints what a backup has, and copies it into the cluster if --execute is given: the
named topics with their settings, records and groups, or else all topics, users, ACLs and quotas.
Records keep their offsets. Without --replace, only a topic that never had a record is replaced.
A topic refuses producers until it is complete. After an interruption, run the command again.
--until takes the last run before a time, and later records up to the first with a later timestamp.
--offsets-only shows and restores only the offsets of groups and queues.

With --store, prints the tiered topics that a store has, and creates them if --execute is given. They
keep their ids and offsets, and no record is copied. The brokers must use this store, and the old
cluster must have ended. The store has no configurations, no offsets of groups, and no records
that were only on the brokers' disks. A restored topic keeps its records until you set its retention.
A topic that exists gets the segments that its metadata has lost.
After an interruption, run the command again. A damaged segment is left out, with exit code 1.`,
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
	fl.StringSliceVar(&f.ids, "id", nil, "topic `ids` to choose where the store has several topics of one name, comma separated")
	fl.Int32Var(&f.partitions, "partitions", 0, "`number` of partitions that each topic had (default: up to the last one with a segment)")
	fl.Int16Var(&f.replicas, "replicas", 0, "`number` of replicas of each partition (default: as in the backup, or the broker's default.replication.factor)")
	fl.StringArrayVar(&f.configs, "config", nil, "`key=value` to set for the topics; may be given several times")
	command.Previews(cmd, "restore the topics")
	fl.BoolVar(&f.takeOver, "take-over", false, "restore although another cluster is seen to use the store")
	fl.BoolVar(&f.sameStore, "same-store", false, "restore although the brokers have another name for the store, such as another mount point")
	fl.StringVar(&f.history, "history", "", "`older` or newer: the log to restore where the store has two of a partition")
	fl.BoolVar(&f.deep, "deep", false, "verify every batch, and not only the sizes of the objects")
	fl.StringVar(&f.from, "from", "", "`folder` or URL that gregor backup has written")
	fl.StringVar(&f.runName, "run", "", "`number` or name of the backup's run (default: the newest that has the named topics)")
	fl.StringVar(&f.as, "as", "", "another `name` for one topic of a backup; groups get no offsets in it")
	fl.BoolVar(&f.noGroups, "no-groups", false, "leave out the backup's offsets and settings of groups and queues")
	fl.BoolVar(&f.skipDamaged, "skip-damaged", false, "leave out the records of the backup's damaged objects; the exit code is then 1")
	fl.StringVar(&f.untilText, "until", "", "restore the backup's records before a `time` like 2026-01-31T13:59:00Z (UTC if it has no zone), or a duration like 2h before now")
	fl.BoolVar(&f.replace, "replace", false, "delete the named topics first, which then wait for their undeletion; with --offsets-only, replace the offsets that groups have")
	fl.BoolVar(&f.offsetsOnly, "offsets-only", false, "show the backup's offsets of groups and queues, and give them those that they lack")
	fl.StringArrayVar(&f.groups, "group", nil, "`name` of a group or a queue for --offsets-only; may be given several times (default: all)")
	fl.BoolVar(&f.force, "force", false, "restore a backup although the brokers' disks seem too small")
	return cmd
}

// checkBackupFlags checks the flags that choose what a backup gives.
func (f *flags) checkBackupFlags(cmd *cobra.Command, names []string) error {
	if cmd.Flags().Changed("until") {
		until, ok := admin.ParseTime(f.untilText)
		if !ok {
			return human.Usage("--until %q: write a time like 2026-01-31T13:59:00Z, or a duration like 2h before now", f.untilText)
		}
		f.until = until
	}
	ofRecords := []string{"as", "until", "no-groups", "skip-damaged", "deep", "replicas", "config", "force"}
	switch misplaced := slices.IndexFunc(ofRecords, cmd.Flags().Changed); {
	case f.offsetsOnly && misplaced >= 0:
		return human.Usage("--%s does not work with --offsets-only", ofRecords[misplaced])
	case len(f.groups) > 0 && !f.offsetsOnly:
		return human.Usage("--group works only with --offsets-only")
	case f.replace && len(names)+len(f.groups) == 0:
		return human.Usage("--replace needs the names of the topics")
	}
	return nil
}

// check returns the configuration of the topics, or a usage error.
func (f *flags) check(cmd *cobra.Command, names []string) (map[string]string, error) {
	other, itsFlags := "--from", []string{"run", "as", "no-groups", "skip-damaged", "until", "replace", "offsets-only", "group", "force"}
	if f.from != "" {
		other, itsFlags = "--store", []string{"id", "partitions", "take-over", "same-store", "history"}
	}
	switch misplaced := slices.IndexFunc(itsFlags, cmd.Flags().Changed); {
	case (f.store == "") == (f.from == ""):
		return nil, human.Usage("either name the backup with --from FOLDER|URL, or name the store of tiered topics with --store URL|FILE")
	case misplaced >= 0:
		return nil, human.Usage("--%s works only with %s", itsFlags[misplaced], other)
	case cmd.Flags().Changed("as") && (f.as == "" || len(names) != 1):
		return nil, human.Usage("--as needs a new name, and exactly one topic")
	case f.history != "" && f.history != older && f.history != newer:
		return nil, human.Usage("--history must be older or newer")
	case slices.Contains(names, ""):
		return nil, human.Usage("the name of a topic is empty")
	case cmd.Flags().Changed("partitions") && (f.partitions < 1 || f.partitions > maxPartitions):
		return nil, human.Usage("--partitions must be from 1 to %d", maxPartitions)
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

func (f *flags) run(cmd *cobra.Command, names []string) error {
	f.execute = !command.DryRun(cmd)
	configs, err := f.check(cmd, names)
	if err != nil {
		return err
	}
	if f.from != "" {
		return f.restoreBackup(cmd, names, configs)
	}
	store, err := tiered.OpenStore(f.store)
	if err != nil {
		return err
	}
	defer store.Close()
	list, err := f.plan(cmd.Context(), store, slices.Compact(slices.Sorted(slices.Values(names))))
	if len(list) == 0 {
		return err
	}
	errs, r := []error{err}, &restorer{topics: list, replicas: f.replicas, configs: configs}
	if err := f.restore(cmd, r, store); err != nil {
		errs = append(errs, err)
		for _, t := range r.with(Possible) {
			t.Result = Failed
		}
	}
	for i, t := range list {
		if i == 0 || t.Topic != list[i-1].Topic { // topics of one name have the same error
			errs = append(errs, t.err)
		}
	}
	errs = append(errs, f.verify(cmd.Context(), store, slices.Concat(r.with(Possible), r.with(Restored), r.with(Exists)), cmd.ErrOrStderr()))
	for _, t := range slices.Concat(r.with(Possible), r.with(Restored), r.with(Exists)) {
		errs = append(errs, t.checkComplete())
	}
	if f.JSON() {
		err = command.JSON(cmd.OutOrStdout(), list)
	} else {
		err = command.Table(cmd.OutOrStdout(), func(w io.Writer) { printTopics(w, list) })
	}
	f.printWarnings(cmd.ErrOrStderr(), slices.Concat(r.with(Possible), r.with(Restored)))
	return errors.Join(append(errs, err)...)
}

// plan returns the chosen topics of the store, with the errors of damaged segments.
func (f *flags) plan(ctx context.Context, store *remote.Storage, names []string) (list []*Topic, _ error) {
	unreadable := unreadableSegments{}
	damage := tiered.Scan(ctx, store, names, func(s *catalog.Segment) { list = addSegment(list, s) }, unreadable.add)
	switch {
	case damage != nil && !errors.Is(damage, partlog.ErrCorrupt):
		return nil, fmt.Errorf("%s: %w", store, damage)
	case damage == nil && len(list)+len(names)+len(unreadable) == 0:
		return nil, fmt.Errorf("%s has no segments; check the bucket and the prefix, or use --from for what gregor backup has written", store)
	}
	leftOut := unreadable.assign(list, f.ids)
	list, unknown := f.selectTopics(list, names)
	return list, errors.Join(damage, leftOut, unknown, chooseAll(ctx, list, store, f.history))
}

// restore returns an error that concerns all topics. Those of single topics are in the topics.
func (f *flags) restore(cmd *cobra.Command, r *restorer, store *remote.Storage) (err error) {
	if r.cl, err = f.Open(tiered.WriterOptions()...); err != nil {
		return err
	}
	defer r.cl.Close()
	ctx := cmd.Context()
	if err = r.prepare(ctx); err == nil {
		err = r.planRefills(ctx)
	}
	if err == nil && !f.sameStore && len(r.with(Possible)) > 0 {
		err = checkSameStore(ctx, r.cl, store)
	}
	if err == nil && f.execute && !f.takeOver {
		if err := r.checkOwners(ctx, store, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	if err == nil && f.execute {
		if err = f.NameCluster(ctx, cmd, r.cl); err == nil {
			err = r.execute(ctx)
		}
	}
	if err != nil {
		return f.Error(err)
	}
	return nil
}
