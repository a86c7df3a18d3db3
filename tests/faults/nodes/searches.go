package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
)

const (
	searchedPartitions = 8 // of each stream
	searchesByTime     = 8 // in each of them, besides those for the first and the newest record
)

// checkSearches compares the leaders' answers to searches by time with the records that were read after the last fault. It reports
// wrong-search. The lookups of the workloads ask only for recent times, so they would miss a sealed segment with a wrong index.
func (s *stream) checkSearches(logs [][]history.Log) error {
	if s.dropsAborted { // the history does not tell which records remain
		return nil
	}
	rnd := random(s.r.seed, "searches in "+s.topic)
	for _, i := range rnd.Perm(len(s.parts))[:min(len(s.parts), searchedPartitions)] {
		p := searchedLog{stream: s, partition: int32(i), read: logs[i][0].Records, kept: logs[i][0].Records}
		if s.parts[i].Compacted {
			p.kept = lastOfEachKey(p.read)
		}
		if err := p.check(rnd); err != nil {
			return err
		}
	}
	return nil
}

// lastOfEachKey returns the records that every replica of a compacted log must have.
func lastOfEachKey(records []history.Record) []history.Record {
	last := map[uint64]int64{}
	for _, r := range records {
		last[r.Key] = r.Offset
	}
	return slices.DeleteFunc(slices.Clone(records), func(r history.Record) bool { return r.Tombstone || last[r.Key] != r.Offset })
}

// searchedLog is a partition with the records of one replica. Its leader certainly has those in `kept`. It may have more,
// such as transaction markers, so a search may also end at an offset that was not read.
type searchedLog struct {
	*stream
	partition  int32
	read, kept []history.Record
}

func (p searchedLog) check(rnd *rand.Rand) error {
	var rising []history.Record // only a record that is newer than all before it can be the result of a search
	for _, r := range p.kept {
		if len(rising) == 0 || r.Timestamp > rising[len(rising)-1].Timestamp {
			rising = append(rising, r)
		}
	}
	if len(rising) == 0 {
		return nil
	}
	newest := rising[len(rising)-1]
	wanted := []history.Record{rising[0], newest}
	for _, i := range rnd.Perm(len(rising))[:min(len(rising), searchesByTime)] {
		wanted = append(wanted, rising[i])
	}
	for _, want := range wanted {
		if err := p.search(want.Timestamp, want); err != nil {
			return err
		}
	}
	if p.parts[p.partition].Compacted { // the largest timestamp may be that of a batch without records
		return nil
	}
	return p.search(largestTimestamp, newest)
}

// largestTimestamp asks ListOffsets for the first record with the largest timestamp (KIP-734).
const largestTimestamp = -3

// search checks that the answer for a timestamp is the wanted record, or something else that fits and may precede it.
func (p searchedLog) search(timestamp int64, want history.Record) error {
	name := p.parts[p.partition].Name
	var got kadm.ListedOffset
	err := p.r.retry("a search by time in "+name, func(ctx context.Context) (err error) {
		got, err = p.listOffset(ctx, timestamp)
		return err
	})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(p.read, func(r history.Record) bool { return r.Offset == got.Offset })
	hasWrongTime := got.Timestamp < want.Timestamp || i >= 0 && p.read[i].Timestamp != got.Timestamp
	isNewerMarker := timestamp == largestTimestamp && i < 0 && got.Timestamp > want.Timestamp
	if hasWrongTime || got.Offset > want.Offset && !isNewerMarker {
		p.r.violate("wrong-search: %s: the search for timestamp %d returned offset %d with timestamp %d, want offset %d with timestamp %d",
			name, timestamp, got.Offset, got.Timestamp, want.Offset, want.Timestamp)
	}
	return nil
}

func (p searchedLog) listOffset(ctx context.Context, timestamp int64) (kadm.ListedOffset, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	resp, err := req.RequestWith(ctx, p.r.client)
	if err != nil {
		return kadm.ListedOffset{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kadm.ListedOffset{}, fmt.Errorf("the answer has %+v, want one partition", resp.Topics)
	}
	answer := resp.Topics[0].Partitions[0]
	return kadm.ListedOffset{Offset: answer.Offset, Timestamp: answer.Timestamp}, kerr.ErrorForCode(answer.ErrorCode)
}
