package extensions

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// MetadataOffsetTag of the response to a stamped BrokerHeartbeat has the offset of the last metadata record before it.
var MetadataOffsetTag = Tag[int64]{1_000_014, encodeInt64, decodeInt64}

// LogEndsTag of a BrokerHeartbeat request describes the logs whose ends the controller may need.
var LogEndsTag = Tag[[]LogEnd]{1_000_010, encodeLogEnds, decodeLogEnds}

// LogEnd describes a broker's log of a partition, so that the controller can elect the replica with
// the most records (KIP-966). It is not stored in the metadata log.
type LogEnd struct {
	Topic     ids.TopicID
	Partition int32
	// LeaderEpoch is the partition's epoch in the broker's metadata. A log does not change during an
	// epoch without a leader.
	LeaderEpoch ids.LeaderEpoch
	// End is the log end offset and the epoch of the last record, which is NoEpoch in an empty log.
	End ids.OffsetAndEpoch
	// Incomplete is set if the log ends before a high watermark that the broker has stored.
	Incomplete bool
	// RecentEpochs are the first records of the log's last epochs, as far as they are not known to be committed. The
	// record before the first of them precedes them in the list, if the log has it.
	RecentEpochs []ids.OffsetAndEpoch
	// Survived is the broker's previous incarnation, if the log has all records that counted on this replica when that
	// process crashed. Otherwise it is zero, as for a topic without fsync.
	Survived ids.UUID
}

// SurvivedTag has the incarnation of which the entries of LogEndsTag with the flag 2 have all synced records.
var SurvivedTag = Tag[ids.UUID]{number: 1_000_400}

// RecentEpochsTag maps indexes in LogEndsTag to the epochs that begin at or after that log's stored high watermark,
// and to the epoch before them.
var RecentEpochsTag = Tag[map[int][]ids.OffsetAndEpoch]{number: 1_000_086}

// Equal reports whether all fields are equal.
func (e LogEnd) Equal(o LogEnd) bool {
	samePartition := e.Topic == o.Topic && e.Partition == o.Partition && e.LeaderEpoch == o.LeaderEpoch
	sameState := e.End == o.End && e.Incomplete == o.Incomplete && e.Survived == o.Survived
	return samePartition && sameState && slices.Equal(e.RecentEpochs, o.RecentEpochs)
}

// SetLogEnds adds log ends to a BrokerHeartbeat request.
func SetLogEnds(tags *kmsg.Tags, ends []LogEnd) {
	LogEndsTag.Set(tags, ends)
	epochs := map[int][]ids.OffsetAndEpoch{}
	for i, e := range ends {
		if len(e.RecentEpochs) > 0 {
			epochs[i] = e.RecentEpochs
		}
	}
	if len(epochs) > 0 {
		RecentEpochsTag.Set(tags, epochs)
	}
	if i := slices.IndexFunc(ends, func(e LogEnd) bool { return e.Survived != ids.UUID{} }); i >= 0 {
		SurvivedTag.Set(tags, ends[i].Survived)
	}
}

// GetLogEnds is the inverse of SetLogEnds.
func GetLogEnds(tags *kmsg.Tags) []LogEnd {
	ends, _ := LogEndsTag.Get(tags)
	epochs, _ := RecentEpochsTag.Get(tags)
	survived, _ := SurvivedTag.Get(tags)
	for i := range ends {
		ends[i].RecentEpochs = epochs[i]
		if ends[i].Survived == hasSurvived {
			ends[i].Survived = survived
		}
	}
	return ends
}

// hasSurvived stands for the value of SurvivedTag until GetLogEnds has read it.
var hasSurvived = ids.UUID{1}

// logEndSize is the size of an encoded LogEnd in bytes.
const logEndSize = 16 + 4 + 4 + 4 + 8 + 1

// encodeLogEnds writes one entry for each log. The flag 1 means Incomplete, and 2 that Survived is set.
//
//	uuid topic | int32 partition | int32 leader epoch | int32 epoch of the last record | int64 log end | int8 flags
func encodeLogEnds(ends []LogEnd) []byte {
	b := make([]byte, 0, len(ends)*logEndSize)
	for _, e := range ends {
		b = append(b, e.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(e.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(e.LeaderEpoch))
		b = binary.BigEndian.AppendUint32(b, uint32(e.End.Epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.End.Offset))
		flags := byte(0)
		if e.Incomplete {
			flags = 1
		}
		if e.Survived != (ids.UUID{}) {
			flags |= 2
		}
		b = append(b, flags)
	}
	return b
}

func decodeLogEnds(data []byte) ([]LogEnd, error) {
	if len(data)%logEndSize != 0 {
		return nil, errLength
	}
	ends, r := make([]LogEnd, len(data)/logEndSize), kbin.Reader{Src: data}
	for i := range ends {
		ends[i] = LogEnd{
			Topic: r.Uuid(), Partition: r.Int32(), LeaderEpoch: ids.LeaderEpoch(r.Int32()),
			End: ids.OffsetAndEpoch{Epoch: ids.LeaderEpoch(r.Int32()), Offset: ids.Offset(r.Int64())},
		}
		flags := r.Int8()
		ends[i].Incomplete = flags&1 != 0
		if flags&2 != 0 {
			ends[i].Survived = hasSurvived
		}
	}
	return ends, nil
}

var (
	// HealthTag is in the BrokerHeartbeat requests of a running broker.
	HealthTag = Tag[HealthReport]{number: 1_000_019}
	// ImpairmentsTag answers HealthTag if a broker is impaired. DescribeCluster on brokers can ask for it too.
	ImpairmentsTag = Tag[[]Impairment]{number: HealthTag.number}
	// ReportedSlowTag answers HealthTag with the slow brokers that the controller only reports. They are not in
	// ImpairmentsTag, because brokers act on that list.
	ReportedSlowTag = Tag[[]Impairment]{number: 1_000_090}
)

// HealthReport is the part of a heartbeat from which the controller finds impaired brokers.
type HealthReport struct {
	IntervalMs int64 `json:"intervalMs"` // the time after which the next heartbeat is due
	// Unreachable has the brokers to which the sender cannot connect, with their broker epochs.
	Unreachable map[ids.NodeID]int64 `json:"unreachable,omitempty"`
	// Pending has the brokers whose answer is late, but not yet for long enough. It also has each newly unfenced broker until the
	// sender has connected to it.
	Pending map[ids.NodeID]int64 `json:"pending,omitempty"`
	// Checked is the metadata offset up to which Pending has the unfenced brokers. It is 0 if the sender does not connect to them.
	Checked int64 `json:"checked,omitempty"`
	// KeptTopics have running jobs of queues. The sender's partitions of them must not return to their preferred replicas yet.
	// A slow broker adds the topics in which an election would lose acknowledged records or repeat long jobs.
	KeptTopics []ids.TopicID `json:"keptTopics,omitempty"`
	// Draining is set by a broker that stops, but waits for the jobs of these partitions. It gives up the others.
	// A controller that ignores the field moves all partitions after the wait.
	Draining []DrainingPartition `json:"draining,omitempty"`
	// Known is the digest of the sender's ImpairmentList.
	Known uint64 `json:"known,omitempty"`
	// Probes is nil if the sender does not measure them.
	Probes *Probes `json:"probes,omitempty"`
	// Slow repeats what a controller has found about the sender, so that a new active controller continues with it.
	Slow Slowness `json:"slow,omitzero"`
	// SlowFollowers is as in NodeReport.
	SlowFollowers map[ids.NodeID]int64 `json:"slowFollowers,omitempty"`
}

// DrainingPartition is a partition whose leader waits for the answers of a queue's workers.
type DrainingPartition struct {
	TopicID   ids.TopicID `json:"topicId"`
	Partition int32       `json:"partition"`
}

// Impairment describes a broker that sends heartbeats, but delays or stops the writes of its partitions.
type Impairment struct {
	Broker          ids.NodeID   `json:"broker"`
	Stalls          bool         `json:"stalls,omitempty"`
	Slow            Slowness     `json:"slow,omitzero"`
	UnreachableFrom []ids.NodeID `json:"unreachableFrom,omitempty"`
	CannotReach     []ids.NodeID `json:"cannotReach,omitempty"`
	// Awaited has the brokers that have not connected to this one since it was unfenced. An entry with this field is no
	// impairment: it ends the response to that broker's own heartbeat, if its report has the field Checked.
	Awaited []ids.NodeID `json:"awaited,omitempty"`
	// Unchanged marks an entry that stands for the whole list whose digest the heartbeat has contained.
	Unchanged bool `json:"unchanged,omitempty"`
}

// ImpairmentOf returns the entry of a broker, or the zero value and false.
func ImpairmentOf(all []Impairment, broker ids.NodeID) (Impairment, bool) {
	for _, i := range all {
		if i.Broker == broker {
			return i, true
		}
	}
	return Impairment{}, false
}

// IsSlow reports whether the broker delays writes.
func (i Impairment) IsSlow() bool { return i.Slow.IsSlow() }

// IsOnlySlow reports whether the broker is slow, but neither stalls nor lacks links.
func (i Impairment) IsOnlySlow() bool { return i.IsSlow() && !i.Stalls && !i.LacksLinks() }

// LacksLinks reports whether the broker is impaired because connections fail.
func (i Impairment) LacksLinks() bool { return len(i.CannotReach)+len(i.UnreachableFrom) > 0 }

// Problem returns the main reason, for a person.
func (i Impairment) Problem() string {
	switch {
	case i.IsOnlySlow():
		return i.Slow.problem()
	case i.Stalls:
		return "it stalls most of the time"
	case len(i.UnreachableFrom) >= len(i.CannotReach):
		return fmt.Sprintf("%s cannot connect to it", ids.NameNodes("broker", i.UnreachableFrom))
	}
	return fmt.Sprintf("it cannot connect to %s", ids.NameNodes("broker", i.CannotReach))
}

// Fix returns what an operator should do.
func (i Impairment) Fix() string {
	if i.IsOnlySlow() {
		return i.Slow.Part.Check() + ". It counts as slow until it has been fast for 30 to 120 s"
	}
	if i.Stalls {
		return "Check its network, its CPU limit and its swapping, or stop it. Stop no other broker meanwhile"
	}
	return "Check the firewalls, advertised.listeners and the certificates of these brokers"
}
