package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// ReportGroup is the destination's group in which a mirror stores its progress. The report on a topic is the metadata
// of an offset in its partition 0. So the brokers refuse a report after a switch, and delete it with its topic. The offsets
// in the other partitions have only Era and Epoch, or MovedFrom.
const ReportGroup = "gregor-mirror"

const (
	reportInterval = 5 * time.Second
	// A report must fit into offset.metadata.max.bytes, which is 4096 by default.
	maxProblemBytes, maxDiverged, maxBlocked = 400, 200, 3
	// reportsPerRequest keeps a commit below the size of the coordinator's batches.
	reportsPerRequest = 500
)

// report is stored as JSON, so its names must not change.
type report struct {
	batchReport
	Time       time.Time `json:"time"`
	CompleteAt time.Time `json:"completeAt,omitzero"` // the earliest of its partitions; zero during the first copy
	OffsetsAt  time.Time `json:"offsetsAt,omitzero"`
	NoGroups   bool      `json:"noGroups,omitempty"`
	Lag        int64     `json:"lag"`
	IsOrphaned bool      `json:"orphaned,omitempty"`
	Stopped    int       `json:"stopped,omitempty"` // partitions
	Diverged   []int32   `json:"diverged,omitempty"`
	IsDenied   bool      `json:"denied,omitempty"`
	IsOutdated bool      `json:"outdated,omitempty"` // the source has created the topic again
	Skipped    int64     `json:"skipped,omitempty"`
	SkippedAt  time.Time `json:"skippedAt,omitzero"`
	// IsSourceLost is pair.isLost. Such a copy is stopped and not orphaned.
	IsSourceLost bool `json:"sourceLost,omitempty"`
	// MovedFrom is the former origin of a moved topic. The offsets are then its ends at the switch, and Lag counts later ones.
	// With a Problem, the old topic could not be read, and Lag is the last known count.
	MovedFrom string `json:"movedFrom,omitempty"`
	// The next fields are about other topics of the cluster Source. MovedNames lists some that have moved. Blocked maps a few
	// topics without a copy to their problems, in the first topic's report.
	MovedNames []string          `json:"movedNames,omitempty"`
	Source     string            `json:"source,omitempty"`
	Blocked    map[string]string `json:"blocked,omitempty"`

	Problem        string `json:"problem,omitempty"`
	OffsetsProblem string `json:"offsetsProblem,omitempty"`
	// IsDelayed and AwaitsFirstCopy mean that these two problems are no faults.
	IsDelayed       bool `json:"delayed,omitempty"`
	AwaitsFirstCopy bool `json:"awaitsFirstCopy,omitempty"`

	batches   map[int32]ids.OffsetAndEpoch // progress.last of the partitions, in a report that was read
	movedEnds map[int32]int64
}

// batchReport is the part of a report that each partition has.
type batchReport struct {
	Era int64 `json:"era,omitempty"` // of the topic's origin
	// Epoch is the source's leader epoch of the batch before the committed offset, if that is known.
	Epoch *ids.LeaderEpoch `json:"epoch,omitempty"`
}

func shortText(err error) string {
	if err == nil {
		return ""
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	return strings.ToValidUTF8(text[:min(len(text), maxProblemBytes)], "")
}

func encodeReport(value any) string {
	text, _ := json.Marshal(value) // no field of a report can fail
	return string(text)
}

// commitReports stores the offsets that contain reports. After an error, it continues with the other offsets.
func commitReports(ctx context.Context, cl *kgo.Client, list offsets, topics map[string]*siteTopic) (first error) {
	for some := range slices.Chunk(slices.Collect(maps.Keys(list)), reportsPerRequest) {
		part := offsets{}
		for _, tp := range some {
			part[tp] = list[tp]
		}
		err := commit(ctx, cl, reader{name: ReportGroup}, part, topics)
		first = cmp.Or(first, err)
	}
	return first
}

// reports contains the offsets of ReportGroup.
type reports offsets

func readReports(ctx context.Context, cl *kgo.Client) (found reports, failure error) {
	if _, err := admin.Coordinator(ctx, cl, ReportGroup); err != nil {
		return nil, err
	}
	transfer.ReadGroups(ctx, cl, []string{ReportGroup}, false, func(_ string, list []transfer.PartitionOffset, err error) {
		found = make(reports, len(list))
		for _, o := range list {
			found[ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = offset{at: o.Offset.Offset, metadata: o.Metadata}
		}
		if !errors.Is(err, kerr.GroupIDNotFound) {
			failure = err
		}
	})
	return found, failure
}

// of returns the report of a copy, which is empty if there is none from its present era.
func (all reports) of(p *pair) (first report) {
	if p.copy == nil {
		return first
	}
	batches, movedEnds := map[int32]ids.OffsetAndEpoch{}, map[int32]int64{}
	for i := range int32(len(p.copy.Partitions)) {
		var r report
		o := all[ids.TopicPartition{Topic: p.name, Partition: i}]
		if json.Unmarshal([]byte(o.metadata), &r) != nil || r.Era != p.origin.era {
			continue
		}
		if i == 0 {
			first = r
		}
		if r.MovedFrom != "" {
			movedEnds[i] = o.at
		}
		if r.Epoch != nil {
			batches[i] = ids.OffsetAndEpoch{Offset: ids.Offset(o.at), Epoch: *r.Epoch}
		}
	}
	first.batches, first.movedEnds = batches, movedEnds
	return first
}

// topicReports maps each topic to its report, of any era, without the parts of the other partitions.
type topicReports map[string]report

func (all reports) byTopic() topicReports {
	found := topicReports{}
	for tp, o := range all {
		var r report
		if tp.Partition == 0 && json.Unmarshal([]byte(o.metadata), &r) == nil {
			found[tp.Topic] = r
		}
	}
	return found
}

// of returns the report of a copy, which is empty if there is none from its present era.
func (all topicReports) of(p *pair) report {
	if r := all[p.name]; r.Era == p.origin.era {
		return r
	}
	return report{}
}

// moved returns the states of the moved topics, sorted by name.
func (all topicReports) moved(now time.Time) (list []TopicStatus) {
	for name, r := range all {
		if r.MovedFrom != "" {
			list = append(list, statusOfMoved(name, r, now))
		}
	}
	slices.SortFunc(list, compareTopics)
	return list
}

// blocked returns the topics without a copy that the reports name, sorted by name.
func (all topicReports) blocked() (list []TopicStatus) {
	for _, r := range all {
		for name, problem := range r.Blocked {
			list = append(list, statusWithoutCopy(name, r.Source, Blocked, problem, r.Time))
		}
	}
	slices.SortFunc(list, compareTopics)
	return list
}
