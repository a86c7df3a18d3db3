package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// A disk is nearly full if it has less free space than both of these limits, or than twice its reserve.
const (
	lowSpacePercent = 5
	lowSpaceBytes   = 20e9
)

const maxNamedLosses = 5

// disks is a check that reports the failed and the full log directories of one broker, their strays, and the records that they lack.
func (r *Report) disks(ctx context.Context, v *visit) {
	resp, err := admin.DescribeLogDirs(ctx, v, admin.NoPartitions, extensions.StraysTag.Ask)
	if !r.answered("disks", err) {
		return
	}
	v.cordoned = len(resp.Dirs) > 0 && !slices.ContainsFunc(resp.Dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return !d.IsCordoned })
	where := fmt.Sprintf("broker %d", v.broker)
	for _, d := range resp.Dirs {
		reserve := logdir.Reserve(d.TotalBytes)
		free := fmt.Sprintf("%s of %s are free", human.Bytes(d.UsableBytes), human.Bytes(d.TotalBytes))
		if s, _ := extensions.StraysTag.Get(&d.UnknownTags); s.Bytes > 0 { // older brokers also count empty folders
			free += fmt.Sprintf(", and the unused folders *-stray have %s", human.Bytes(s.Bytes))
			r.add(DataSetAside, where, fmt.Sprintf("it has set %s aside in %s/*-stray, which may be the last copy of records", human.Bytes(s.Bytes), d.Dir),
				"The broker's log says why. If the topics in the folders' names lack no records, delete the folders; otherwise see 'Stray folders' on the troubleshooting page")
		}
		r.missingRecords(where, &d)
		switch {
		case d.ErrorCode == kerr.KafkaStorageError.Code:
			r.add(DiskFailed, where, fmt.Sprintf("its log directory %s has failed, and the replicas in it are offline", d.Dir), "Read the broker's log, repair or replace the disk, and restart the broker")
		case !r.answered("disks", kerr.ErrorForCode(d.ErrorCode)), d.TotalBytes <= 0, d.UsableBytes < 0:
		case d.UsableBytes <= reserve+reserve/4:
			r.add(DiskFull, where, fmt.Sprintf("the disk of its log directory %s is full (%s), so the replicas in it take no records", d.Dir, free),
				"Delete topics or records, lower retention, or add space; if other disks have room, run 'gregor cluster balance'")
		case d.UsableBytes < max(min(d.TotalBytes/100*lowSpacePercent, lowSpaceBytes), 2*reserve):
			r.add(DiskNearlyFull, where, fmt.Sprintf("the disk of its log directory %s is nearly full (%s)", d.Dir, free),
				"Lower retention, move replicas with 'gregor cluster balance', or add space; 'gregor logdir list --replicas' shows the sizes")
		}
	}
}

// missingRecords reports the records that a log directory lacks: those that may still come back, and those that are lost.
func (r *Report) missingRecords(where string, d *kmsg.DescribeLogDirsResponseDir) {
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
		r.add(RecordsDamaged, where, fmt.Sprintf("segment files in %s are damaged, so readers stop at %s", d.Dir, name(damaged)),
			"No other replica has supplied a copy. Start those that are down. "+
				"Otherwise stop the broker, run 'gregor check' on that directory, and see 'Damaged files' on the troubleshooting page")
	}
	if list := byFinal[false]; list != nil {
		r.add(RecordsMissing, where, fmt.Sprintf("segment files in %s were removed or shortened, so it lacks %s", d.Dir, name(list)),
			"It copies them from another replica that runs and has them. "+
				"If that fails, stop the broker, run 'gregor check' on that directory, and see 'Missing files' on the troubleshooting page")
	}
	if list := byFinal[true]; list != nil {
		r.add(RecordsMissing, where, fmt.Sprintf("files were removed or replaced, and it went on without %s", name(list)),
			fmt.Sprintf("Write the records again from their source or from stray folders of other brokers, then delete %s/%s", d.Dir, logdir.LossFile))
	}
}
