package archive

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// format is the version of a Run. A reader refuses later ones.
const format = 2

// nameTime is the layout of the time in the name of a run.
const nameTime = "20060102T150405Z"

// Run is the state of a cluster that one gregor backup has saved. It needs objects of earlier runs, but not those runs.
// Its JSON names, and those of its parts, are a stored format.
type Run struct {
	Format  int          `json:"format"`
	Name    string       `json:"name"`
	Cluster string       `json:"cluster"`
	Time    time.Time    `json:"time"`           // before anything was read
	Ended   time.Time    `json:"ended,omitzero"` // after everything was read
	Topics  []*Topic     `json:"topics"`         // sorted by name
	Users   []Credential `json:"users"`
	ACLs    []ACL        `json:"acls"`
	Quotas  []Quota      `json:"quotas"`
	// Groups has the settings of each group and queue.
	Groups map[string]map[string]string `json:"groups"`
	// Lacks says what could not be read, apart from records. GroupLacks says the same about groups and queues.
	Lacks      []string `json:"lacks"`
	GroupLacks []string `json:"groupLacks"`
	Losses     []Loss   `json:"losses,omitempty"`
	// FollowsTransactions is false in the runs of releases that did not look for a boundary of transactions.
	FollowsTransactions bool `json:"followsTransactions,omitempty"`
	// SplitTransactions says why the run may contain only a part of a transaction.
	SplitTransactions string `json:"splitTransactions,omitempty"`
	// EpochProducers has the sorted ids of the producers whose commits the run has seen to end their epochs (KIP-890).
	EpochProducers []int64 `json:"epochProducers,omitempty"`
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

// Quota is one limit. A nil name in its entity means the default.
type Quota struct {
	Entity map[string]*string `json:"entity"`
	Key    string             `json:"key"`
	Value  float64            `json:"value"`
}

// Topic is a topic in a Run.
type Topic struct {
	Name      string            `json:"name"`
	ID        ID                `json:"id"`
	Time      time.Time         `json:"time"` // of the last run that has copied its records; zero if none has
	Replicas  int16             `json:"replicas"`
	Epoch     int32             `json:"epoch"` // the highest leader epoch
	Configs   map[string]string `json:"configs"`
	Inherited map[string]string `json:"inherited"` // the brokers' values of the settings that decide which records it keeps
	Offsets   []Offset          `json:"offsets"`   // read before the records
	// UsualRetentionMs is the longest retention that the topic has had since it last deleted records.
	UsualRetentionMs int64 `json:"usualRetentionMs,omitempty"`
	Logs
}

// Logs has the records of a topic.
type Logs struct {
	Partitions []Partition `json:"partitions"`
	Packs      []Ref       `json:"packs,omitempty"` // the chunks of each partition are in the order of its offsets
	// Copies is the highest Partition.Copy.
	Copies int `json:"copies,omitempty"`
	// CopiedWhole is the time at which all partitions were last copied from their start. ReadBytes is the size of all
	// batches that were read since then, including aborted ones and markers.
	CopiedWhole time.Time `json:"copiedWhole,omitzero"`
	ReadBytes   int64     `json:"readBytes,omitempty"`
	// Continued is set if a run after CopiedWhole has read new batches.
	Continued bool `json:"continued,omitempty"`
}

// Offset is the committed offset of a group, or the start offset of a queue.
type Offset struct {
	Group     string `json:"group"`
	Queue     bool   `json:"queue,omitempty"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
	Epoch     int32  `json:"-"` // the leader epoch that a group has committed
	// State has the finished jobs of a queue after Offset, as extensions.CopiedState. Apache Kafka and older releases return none.
	State []byte `json:"state,omitempty"`
}

// Partition has the offsets in [Start, End). Its chunks are consecutive, and the first one may begin before Start.
type Partition struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Copy changes whenever the partition is copied from its start. Only chunks with this number belong to it.
	Copy int `json:"copy,omitempty"`
	// History changes whenever the log has dropped saved records from its end, and may use their offsets again.
	History int `json:"history,omitempty"`
	// LastEpoch and LastCRC are those of the batch before End. The next run compares them with the log.
	LastEpoch int32  `json:"lastEpoch"`
	LastCRC   uint32 `json:"lastCrc"`
	// Since is a time before which the cleaner has seen no tombstone that the chunks still need.
	Since time.Time `json:"since"`
	// Compacted is the offset after the last batch from which the cleaner had removed records before it was copied.
	Compacted int64 `json:"compacted,omitempty"`
	// MayLackTombstones is set from the moment at which a run may have missed a tombstone, until a comparison of the saved keys
	// with the log has ruled that out.
	MayLackTombstones bool `json:"mayLackTombstones,omitempty"`
	// Gap is the number of offsets before Start that were deleted during the run, before it could copy them.
	Gap   int64  `json:"gap,omitempty"`
	Lacks string `json:"lacks,omitempty"` // why the run has not reached the log end
	// TransactionalEnd is the offset after the last saved batch of a transaction.
	TransactionalEnd int64 `json:"transactionalEnd,omitempty"`
	// LeftOut has the transactions that may be incomplete in this run. The chunks contain their records for the next run.
	LeftOut []LeftOut `json:"leftOut,omitempty"`

	Segments []segment `json:"segments,omitempty"` // only in format 1
}

// LeftOut is the transactional records of one producer in a partition, from an offset on. They are read as empty batches.
type LeftOut struct {
	Producer int64 `json:"producer"`
	From     int64 `json:"from"`
	Records  int64 `json:"records"`
}

// AddLeftOut adds records to the list of a partition. Those of one producer must be added in the order of their offsets.
func AddLeftOut(list []LeftOut, more LeftOut) []LeftOut {
	i := slices.IndexFunc(list, func(l LeftOut) bool { return l.Producer == more.Producer })
	if i < 0 {
		return append(list, more)
	}
	list[i].Records += more.Records
	return list
}

func (p *Partition) leavesOut(v batch.View) bool {
	return v.IsTransactional() && slices.ContainsFunc(p.LeftOut, func(l LeftOut) bool {
		return l.Producer == v.ProducerID() && l.From <= int64(v.BaseOffset())
	})
}

// ID is a UUID that JSON has as text.
type ID ids.UUID

// MakeUpID returns a new id for a topic that has none, as in Kafka before 2.8. Its first half is zero. That of a topic's
// own id never is, because it has the version of the UUID.
func MakeUpID() (id ID) {
	rand.Read(id[8:])
	return id
}

// IsMadeUp reports whether an id is from MakeUpID.
func (id ID) IsMadeUp() bool { return [8]byte(id[:8]) == [8]byte{} }

// InCluster returns the id that the topic's cluster reports, which is zero for one that is made up.
func (id ID) InCluster() [16]byte {
	if id.IsMadeUp() {
		return [16]byte{}
	}
	return id
}

// MarshalText returns the id as Kafka prints it.
func (id ID) MarshalText() ([]byte, error) { return []byte(ids.UUID(id).String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (id *ID) UnmarshalText(text []byte) error {
	u, err := ids.ParseUUID(string(text))
	*id = ID(u)
	return err
}

// newRun returns an empty run. Its name begins with a number, so that a wrong clock does not reorder the runs. The end of
// the name keeps two simultaneous runs apart.
func newRun(number int, now time.Time) *Run {
	name := fmt.Sprintf("%d-%s-%s", number, now.UTC().Format(nameTime), randomText())
	return &Run{Format: format, Name: name, Time: now.UTC(), Groups: map[string]map[string]string{}}
}

func randomText() string { return strings.ToLower(rand.Text()[:6]) }

// RunNumber returns the number with which the name of a run begins, or 0.
func RunNumber(name string) int {
	text, _, _ := strings.Cut(name, "-")
	n, _ := strconv.Atoi(text)
	return n
}

// RunTime returns the second in which a run began, or the zero time.
func RunTime(name string) time.Time {
	_, rest, _ := strings.Cut(name, "-")
	text, _, _ := strings.Cut(rest, "-")
	t, _ := time.Parse(nameTime, text)
	return t
}

// Topic returns the topic with a name, or nil.
func (r *Run) Topic(name string) *Topic {
	i, found := slices.BinarySearchFunc(r.Topics, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return r.Topics[i]
}

// HasRecordsOf returns an error that says what the run lacks, unless it has saved the records of all named topics.
func (r *Run) HasRecordsOf(names []string) error {
	for _, name := range names {
		if t := r.Topic(name); t == nil || t.Time.IsZero() {
			return fmt.Errorf("the records of %s; 'gregor restore' without a topic lists those of a run", strings.Join(names, " and "))
		}
	}
	return nil
}

// Gaps has a sentence for everything that the run has not saved. A run without gaps is complete.
func (r *Run) Gaps() []string {
	gaps := []string{}
	for _, text := range slices.Concat(r.Lacks, r.GroupLacks) {
		gaps = append(gaps, "the backup is missing "+text)
	}
	for _, t := range r.Topics {
		if err := t.Incomplete(); err != nil {
			gaps = append(gaps, strings.Split(err.Error(), "\n")...)
		}
	}
	return gaps
}

// Records is the sum of Logs.Records of all topics.
func (r *Run) Records() (n int64) {
	for _, t := range r.Topics {
		n += t.Records()
	}
	return n
}

// Setting returns the topic's own or inherited value of a key, or "".
func (t *Topic) Setting(key string) string { return cmp.Or(t.Configs[key], t.Inherited[key]) }

// IsCompacted reports whether the cleaner compacts the topic.
func (t *Topic) IsCompacted() bool { return strings.Contains(t.Setting("cleanup.policy"), "compact") }

// IsPurged reports whether the topic is one from which Kafka Streams deletes the records that it has processed.
func (t *Topic) IsPurged() bool { return strings.HasSuffix(t.Name, "-repartition") }

// Incomplete returns an error for the partitions of which the run lacks records.
func (t *Topic) Incomplete() error {
	const shown = 5
	var errs []error
	for i, p := range t.Partitions {
		switch {
		case p.Lacks != "":
			errs = append(errs, fmt.Errorf("%s-%d: the backup is missing the records from offset %d on: %s", t.Name, i, p.End, p.Lacks))
		case p.Gap > 0:
			errs = append(errs, fmt.Errorf("%s-%d: the backup is missing the offsets %d-%d, which were deleted faster than the run could copy them; "+
				"results that an application has made of them may be missing too", t.Name, i, p.Start-p.Gap, p.Start-1))
		case p.MayLackTombstones:
			errs = append(errs, fmt.Errorf("%s-%d: the backup may be missing tombstones, so a restore may bring deleted keys back; "+
				"raise the topic's delete.retention.ms above the time for a run", t.Name, i))
		}
	}
	if len(errs) > shown+1 {
		errs = append(errs[:shown], fmt.Errorf("%s: the backup is missing records of %d more partitions", t.Name, len(errs)-shown))
	}
	return errors.Join(errs...)
}

// Clone returns a copy that shares no memory.
func (l Logs) Clone() Logs {
	l.Partitions, l.Packs = slices.Clone(l.Partitions), slices.Clone(l.Packs)
	return l
}

// Restart drops the saved records of some partitions, whose copies then begin at the given offsets. Earlier runs keep them.
func (l *Logs) Restart(starts map[int32]int64, now time.Time) {
	l.Copies++
	for partition, start := range starts {
		p := &l.Partitions[partition]
		*p = Partition{Start: start, End: start, Copy: l.Copies, History: p.History, LastEpoch: -1, Since: now}
	}
}

// Summary describes all packs, including their records before the partitions' starts.
func (l *Logs) Summary() Summary { return sum(l.Packs) }

// Span returns the number of offsets in all partitions.
func (l *Logs) Span() (n int64) {
	for _, p := range l.Partitions {
		n += p.End - p.Start
	}
	return n
}

// Records returns the number of records. It is an upper limit if the packs also have deleted records.
func (l *Logs) Records() int64 { return min(l.Span(), l.Summary().Records) }

// Bytes returns the size of the records. It is an estimate if the packs also have deleted records.
func (l *Logs) Bytes() int64 {
	all, span := l.Summary(), l.Span()
	if all.Records <= span {
		return all.Bytes
	}
	return int64(float64(all.Bytes) * float64(span) / float64(all.Records))
}
