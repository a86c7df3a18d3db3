package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	maxNamedLosses = 5
	// slowCommitMs is several times what a spinning disk or a cloud volume needs for a small synced write.
	slowCommitMs = 100
)

// diskChecks are the checks of a broker's log directories.
type diskChecks struct {
	*Report
	broker *visit
	// replicas lists all replicas at its first call, because only a full disk needs them. It returns nil after an error.
	replicas func() *kmsg.DescribeLogDirsResponse
}

func (r *Report) disks(ctx context.Context, v *visit) {
	replicas := sync.OnceValue(func() *kmsg.DescribeLogDirsResponse {
		if resp, err := admin.DescribeLogDirs(ctx, v, nil); r.answered("disks", err) {
			return resp
		}
		return nil
	})
	diskChecks{r, v, replicas}.run(ctx)
}

// reportStrays names one stray directory of a log directory, and the command that reads it.
func (r diskChecks) reportStrays(where location, logDir string, s extensions.Strays) {
	all := logDir + "/*-stray"
	named := cmp.Or(s.Latest, all)
	place := named
	if s.Latest != "" && s.Folders > 1 {
		place = fmt.Sprintf("%d directories %s, such as %s", s.Folders, all, named)
	}
	r.addAt(DataSetAside, where, fmt.Sprintf("it has set %s aside in %s, which may be the last copy of records", human.Bytes(s.Bytes), place),
		fmt.Sprintf("On that broker, 'gregor dump %s --records' prints the records. If the topic has them all, delete the directory; "+
			"otherwise see 'Stray directories' in docs/reference/recovery.md", named))
}

// run reports the failed and the full log directories of one broker, their strays, and the records that they lack.
func (r diskChecks) run(ctx context.Context) {
	v := r.broker
	resp, err := admin.DescribeLogDirs(ctx, v, admin.NoPartitions, extensions.StraysTag.Ask)
	if !r.answered("disks", err) {
		return
	}
	v.cordoned = len(resp.Dirs) > 0 && !slices.ContainsFunc(resp.Dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return !d.IsCordoned })
	where := atNode("broker", v.broker)
	strays := make([]extensions.Strays, len(resp.Dirs))
	for i, d := range resp.Dirs { // before the next response reuses the buffer
		strays[i], _ = extensions.StraysTag.Get(&d.UnknownTags)
		r.missingRecords(where, &d)
		r.journal(&d)
	}
	for i, d := range resp.Dirs {
		free := freeText(d.UsableBytes, d.TotalBytes)
		if s := strays[i]; s.Bytes > 0 {
			free += fmt.Sprintf(", and the unused directories *-stray have %s", human.Bytes(s.Bytes))
			r.reportStrays(where, d.Dir, s)
		}
		switch {
		case d.ErrorCode == kerr.KafkaStorageError.Code:
			r.addAt(DiskFailed, where, fmt.Sprintf("its log directory %s has failed, and the replicas in it are offline", d.Dir), "Read the broker's log, repair or replace the disk, and restart the broker")
		case !r.answered("disks", kerr.ErrorForCode(d.ErrorCode)), d.TotalBytes <= 0, d.UsableBytes < 0:
		case isFull(d.UsableBytes, d.TotalBytes):
			content, fix := r.diskContent(ctx, &d)
			r.addAt(DiskFull, where, fmt.Sprintf("the disk of its log directory %s is full (%s), "+
				"so its replicas reject writes%s", d.Dir, free, content), fix)
		case logdir.IsNearlyFull(d.UsableBytes, d.TotalBytes):
			content, fix := r.diskContent(ctx, &d)
			r.addAt(DiskNearlyFull, where,
				fmt.Sprintf("the disk of its log directory %s is nearly full (%s)%s", d.Dir, free, content), fix)
		}
	}
}

// journal reports a slow or damaged journal. It adds no finding: the cluster works, and a known loss has its own.
func (r diskChecks) journal(d *kmsg.DescribeLogDirsResponseDir) {
	j, _ := extensions.JournalTag.Get(&d.UnknownTags)
	where := fmt.Sprint("broker ", r.broker.broker)
	if j.Damage != "" {
		r.warn(where, "it has started after a crash with a damaged journal ("+j.Damage+"), so it may have lost the records of the last minute before that",
			"Replicated topics have got them back from their other replicas. Write the last records of the others again. The broker's next restart ends this warning")
	}
	if j.CommitMs >= slowCommitMs {
		r.warn(where, fmt.Sprintf("the disk of its log directory %s takes %d ms for a sync, which each write with acks=all waits for", d.Dir, j.CommitMs),
			"Look for other programs that write to that disk, and for a limit of its IOPS or throughput")
	}
}

func isFull(free, total int64) bool { return free <= logdir.Reserve(total)*5/4 }

func freeText(free, total int64) string {
	return fmt.Sprintf("%s of %s are free", human.Bytes(free), human.Bytes(total))
}

// metadataDisks is a check of the disks of the metadata logs. It leaves out a broker with a finding about a log
// directory, because the two usually share their disk.
func (r nodeChecks) metadataDisks() {
	isReported := map[string]bool{}
	for _, f := range r.Findings {
		if f.State == DiskFull || f.State == DiskNearlyFull {
			isReported[f.Where] = true
		}
	}
	for _, n := range r.nodes {
		d := n.MetadataDisk
		if d == nil || !logdir.IsNearlyFull(d.Free, d.Total) || isReported[nameOf(n)] {
			continue
		}
		state, level := DiskNearlyFull, "nearly full"
		if isFull(d.Free, d.Total) {
			state, level = DiskFull, "full"
		}
		r.addAt(state, locationOf(n), fmt.Sprintf("the disk of its metadata log in %s is %s (%s), "+
			"and the node exits when a write fails", d.Dir, level, freeText(d.Free, d.Total)),
			"Remove other files from that disk, or enlarge it. Delete nothing in __cluster_metadata-0")
	}
}

// volatileDirs is a check. It adds no finding, because a cluster for tests may be meant to lose its data.
func (r nodeChecks) volatileDirs() {
	for _, n := range r.nodes {
		for _, d := range n.VolatileDirs {
			r.warn(nameOf(n), d.Problem, d.Fix)
		}
	}
}

// missingRecords reports the records that a log directory lacks: those that may still come back, and those that are lost.
func (r diskChecks) missingRecords(where location, d *kmsg.DescribeLogDirsResponseDir) {
	all, _ := extensions.LossesTag.Get(&d.UnknownTags)
	byFinal := map[bool][]string{}
	var damaged []string
	for _, l := range all {
		if l.Damaged {
			damaged = append(damaged, fmt.Sprintf("offset %d of %s-%d", l.From, l.Topic, l.Partition))
			continue
		}
		byFinal[l.Final] = append(byFinal[l.Final], l.String())
	}
	name := func(list []string) string {
		if len(list) > maxNamedLosses {
			return fmt.Sprintf("%s and %d more ranges", strings.Join(list[:maxNamedLosses], ", "), len(list)-maxNamedLosses)
		}
		return strings.Join(list, ", ")
	}
	if damaged != nil {
		r.addAt(RecordsDamaged, where, fmt.Sprintf("segment files in %s are damaged, so readers stop at %s", d.Dir, name(damaged)),
			"No other replica has supplied a copy. Start the brokers that are down. "+
				"Otherwise stop the broker, run 'gregor check' on that directory, and see 'Damaged files' in docs/reference/recovery.md")
	}
	if list := byFinal[false]; list != nil {
		r.addAt(RecordsMissing, where, fmt.Sprintf("segment files in %s were removed or shortened, so these are missing: %s", d.Dir, name(list)),
			"The broker copies them from an online replica that has them. "+
				"If that fails, stop the broker, run 'gregor check' on that directory, and see 'Missing files' in docs/reference/recovery.md")
	}
	if list := byFinal[true]; list != nil {
		r.addAt(RecordsMissing, where, fmt.Sprintf("files were removed or replaced, and it continued without %s",
			name(list)),
			fmt.Sprintf("Write the records again from their source or from stray directories of other brokers, then delete %s/%s", d.Dir, logdir.LossFile))
	}
}
