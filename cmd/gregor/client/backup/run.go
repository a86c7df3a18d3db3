package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/admin/quota"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// format is the version of a Run. A reader refuses other ones.
const format = 1

// Run is the state of a cluster that one gregor backup has saved. It names all segments that it needs, also those that earlier
// runs have copied. Its JSON names are a stored format.
type Run struct {
	Format  int           `json:"format"`
	Name    string        `json:"name"`
	Cluster string        `json:"cluster"`
	Time    time.Time     `json:"time"` // before anything was read
	Topics  []*Topic      `json:"topics"`
	Users   []Credential  `json:"users"`
	ACLs    []ACL         `json:"acls"`
	Quotas  []quota.Quota `json:"quotas"`
	// Groups has the settings of each group and queue.
	Groups map[string]map[string]string `json:"groups"`
	// Lacks says what could not be read, apart from records. GroupLacks says the same about groups and queues.
	Lacks      []string `json:"lacks"`
	GroupLacks []string `json:"groupLacks"`
}

// Credential is a user's password for one SCRAM mechanism. It must not be printed.
type Credential struct {
	User       string `json:"user"`
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Keys       []byte `json:"keys"` // the value of extensions.CredentialTag
}

// ACL is an access control entry, with the numbers of the protocol.
type ACL struct {
	Resource   int8   `json:"resource"`
	Name       string `json:"name"`
	Pattern    int8   `json:"pattern"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  int8   `json:"operation"`
	Permission int8   `json:"permission"`
}

// Topic is a topic in a Run.
type Topic struct {
	Name       string            `json:"name"`
	ID         ID                `json:"id"`
	Time       time.Time         `json:"time"` // of the last run that has copied its records; zero if none has
	Replicas   int16             `json:"replicas"`
	Epoch      int32             `json:"epoch"` // the highest leader epoch
	Configs    map[string]string `json:"configs"`
	Inherited  map[string]string `json:"inherited"` // the brokers' values of inheritedKeys
	Partitions []Partition       `json:"partitions"`
	Offsets    []Offset          `json:"offsets"` // read before the records
}

// Offset is the committed offset of a group, or the start offset of a queue.
type Offset struct {
	Group     string `json:"group"`
	Queue     bool   `json:"queue,omitempty"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`

	epoch int32 // the leader epoch that a group has committed
}

// Partition has the offsets in [Start, End). Its segments are consecutive, and the first one may begin before Start.
type Partition struct {
	Start    int64     `json:"start"`
	End      int64     `json:"end"`
	Segments []Segment `json:"segments"`
	// LastEpoch and LastCRC are those of the batch before End. The next run compares them with the log.
	LastEpoch int32  `json:"lastEpoch"`
	LastCRC   uint32 `json:"lastCrc"`
	// Since is a time before which the cleaner has seen no tombstone that the segments still need.
	Since time.Time `json:"since"`
	Lacks string    `json:"lacks,omitempty"` // why the run has not reached the log end
}

// Segment has batches for all offsets in [Start, End). Empty batches replace aborted records, markers, and what compaction has removed.
type Segment struct {
	ID       ID    `json:"id"`
	Start    int64 `json:"start"`
	End      int64 `json:"end"`
	Bytes    int64 `json:"bytes"`
	OldestMs int64 `json:"oldestMs"` // the smallest MaxTimestamp of its batches; 0 if none has one
}

// ID is a UUID that JSON has as text.
type ID ids.UUID

// MarshalText returns the id as Kafka prints it.
func (id ID) MarshalText() ([]byte, error) { return []byte(ids.UUID(id).String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (id *ID) UnmarshalText(text []byte) error {
	u, err := ids.ParseUUID(string(text))
	*id = ID(u)
	return err
}

// Topic returns the topic with a name, or nil.
func (r *Run) Topic(name string) *Topic {
	if i, found := slices.BinarySearchFunc(r.Topics, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) }); found {
		return r.Topics[i]
	}
	return nil
}

// Setting returns the topic's own or inherited value of a key, or "".
func (t *Topic) Setting(key string) string { return cmp.Or(t.Configs[key], t.Inherited[key]) }

// Bytes returns the size of the topic's segments.
func (t *Topic) Bytes() (n int64) {
	for _, p := range t.Partitions {
		for _, s := range p.Segments {
			n += s.Bytes
		}
	}
	return n
}

// Incomplete returns an error for the partitions whose end the run has not reached.
func (t *Topic) Incomplete() error {
	const shown = 5
	var errs []error
	for i, p := range t.Partitions {
		if p.Lacks != "" {
			errs = append(errs, fmt.Errorf("%s-%d: the backup lacks the records from offset %d on: %s", t.Name, i, p.End, p.Lacks))
		}
	}
	if len(errs) > shown+1 {
		errs = append(errs[:shown], fmt.Errorf("%s: the backup lacks records of %d more partitions", t.Name, len(errs)-shown))
	}
	return errors.Join(errs...)
}

// Key identifies a partition in the store.
func (t *Topic) Key(partition int) catalog.Partition {
	return catalog.Partition{TopicID: ids.TopicID(t.ID), TopicPartition: ids.TopicPartition{Topic: t.Name, Partition: int32(partition)}}
}

func (s Segment) in(p catalog.Partition) *catalog.Segment {
	return &catalog.Segment{Partition: p, ID: ids.UUID(s.ID), Start: ids.Offset(s.Start), Last: ids.Offset(s.End - 1), Size: s.Bytes,
		MaxTimestamp: batch.NoTimestamp, Broker: ids.NoNode, NoAborts: true}
}

// AppendEmpty appends batches without records for the offsets in [from, to). A gap would look like lost records to the recovery of
// a log that is not compacted, and would hide a damaged base offset, which no checksum covers.
func AppendEmpty(dst []byte, from, to int64) []byte {
	const span = 1 << 30 // an offset delta has 31 bits
	for from < to {
		next := min(to, (from/span+1)*span)
		dst, from = append(dst, batch.Empty(ids.Offset(from), ids.Offset(next), 0, batch.HeaderSize)...), next
	}
	return dst
}
