package decide

import (
	"fmt"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These limits for one request are the same as in Kafka.
const (
	// MaxRecords is the largest number of records that one request may create.
	MaxRecords = 10_000
	// MaxPartitions is the largest number of partitions that one CreateTopics request may ask
	// for.
	MaxPartitions = 10_000
)

// Node holds the values that do not change while the process runs.
type Node struct {
	ID ids.NodeID
	// Incarnation is a random id of this process. The registration of the process's broker contains this
	// id.
	Incarnation ids.UUID
	ClusterID   string
	// Config is the static configuration of this node. It has the default values for topic settings that
	// the dynamic configuration does not set.
	Config *configs.Values
	// DiskIgnoresCase refuses a topic whose name differs from another only in case, because they would share folders.
	DiskIgnoresCase bool
}

// Env is the state that a decision reads besides the request.
type Env struct {
	Node
	// Image is the metadata after all appended records, including uncommitted ones.
	Image *image.Image
	// Now is the time in ms since 1970. It never decreases.
	Now int64
	// Wall is the system time in ms since 1970. It is for times that other nodes and clients compare with
	// their clocks.
	Wall int64
	// WallUncertainty is the time in ms by which Wall may be ahead. Decisions that delete something subtract it.
	WallUncertainty int64
	// PartitionIndex returns an index of Image's partitions by broker. The index may be built on the first
	// call. If the field PartitionIndex is nil, decisions scan all partitions instead.
	PartitionIndex func() *image.PartitionIndex
	// Tokens is the index of Image's delegation tokens. If it is nil, each decision builds its own.
	Tokens *TokenIndex
	Rand   *rand.Rand
	// NextOffset is a lower bound of the offsets that the records of this decision will get. It is greater
	// than the offset of any record in Image.
	NextOffset ids.Offset
	// KRaftVersion and Voters are the state of the quorum, which is not part of the image.
	KRaftVersion int16
	Voters       []ids.NodeID
	Sessions     *Sessions
	Elected      Elected // nil unless the request was postponed
	// Forwarded is set if a broker forwarded the request for its client.
	Forwarded bool
	// Charge counts created or deleted partitions against the controller mutation quota
	// (KIP-599). It returns an error if the quota is exceeded. Nil means no quota.
	Charge func(partitions int) error
	// MayDelete reports whether the client may delete a topic. Nil means that it may delete all topics.
	MayDelete func(topic string) bool
	// MayRestore reports whether the client may restore topics. Nil means that it may not.
	MayRestore func() bool
	// MayFill reports whether the client may write to a topic, or change its settings. Nil means that it may.
	MayFill func(topic string) bool
	// ReservedUser is a name that the client may not give to a new SCRAM user, or "".
	ReservedUser string
}

// Decision holds the records to append and the response to send after their commit.
type Decision struct {
	// If Atomic is set, either all records are applied or none. If Atomic is not set, the records may be
	// split into several batches. If the controller then fails, possibly only the first batches are
	// applied.
	Records []records.Versioned
	Atomic  bool
	Reply   kmsg.Response
	// Session is the change to Sessions; nil for none.
	Session *SessionUpdate
	// RetryAt is set if the decision has left out elections that wait for their leaders (leader_transfers.go). The caller
	// repeats the decision at that time, and after each heartbeat for which Sessions.AwaitsLeader is true.
	RetryAt int64
	// Postponed is set if the request has no response yet. The caller passes Elected to the next decision's Env.
	Postponed bool
	Elected   Elected
	transfers []transfer // those that Records announce
	// Orderly is set if replicas leave ISRs because their broker was stopped on purpose.
	Orderly bool
	// Rebalances is set if the automatic balancer changes preferred leaders, which must then be elected soon.
	Rebalances bool
	// Recovered is from the result of ObserveHealth.
	Recovered bool
	// Warning is a line for the log; "" for none.
	Warning string
	// Waiting is set by ElectLeaderless.
	Waiting Recoveries
	// KRaftVersion is the level to which the quorum upgrades kraft.version, or 0 for no change. If
	// ValidateOnly is set, the quorum only checks whether the upgrade is possible.
	KRaftVersion int16
	ValidateOnly bool
}

func (d *Decision) add(rec records.Record, version int16) {
	d.Records = append(d.Records, records.Versioned{Record: rec, Version: version})
}

// Error is a Kafka error code with a message.
type Error struct {
	Code int16
	// Message is empty if the error code needs no explanation.
	Message string
}

func (e *Error) Error() string {
	if e.Message != "" {
		return e.Message
	}
	return kerr.TypedErrorForCode(e.Code).Error()
}

// errorf returns an Error with the code of err.
func errorf(err *kerr.Error, format string, args ...any) *Error {
	return &Error{err.Code, fmt.Sprintf(format, args...)}
}

// code returns the error code for the response, 0 for a nil Error.
func (e *Error) code() int16 {
	if e == nil {
		return 0
	}
	return e.Code
}

func (e *Error) message() *string {
	if e == nil || e.Message == "" {
		return nil
	}
	return &e.Message
}

// errTooManyRecords returns the error for a request that would create more than MaxRecords records.
func errTooManyRecords() *Error {
	return errorf(kerr.PolicyViolation, "Unable to perform excessively large batch operation.")
}

func (e *Env) mv() image.MetadataVersion { return e.Image.Features.MetadataVersion() }

func (e *Env) elr() bool { return e.Image.Features.ELR() }

func (e *Env) charge(partitions int) *Error {
	if e.Charge == nil {
		return nil
	}
	if err := e.Charge(partitions); err != nil {
		return errorf(kerr.ThrottlingQuotaExceeded, "%v", err)
	}
	return nil
}

// newID returns a random id. It never returns a reserved id, or an id that starts with a dash, which
// command-line tools would read as a flag.
func (e *Env) newID() ids.UUID {
	id, err := ids.RandomUUID(randomBytes{e.Rand})
	if err != nil {
		panic(err) // randomBytes never returns an error
	}
	return id
}

type randomBytes struct{ r *rand.Rand }

func (b randomBytes) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(b.r.Uint32())
	}
	return len(p), nil
}

// active() reports whether a broker may lead partitions and join ISRs.
func (e *Env) active(id ids.NodeID) bool {
	b := e.Image.Cluster.Broker(id)
	return b != nil && !b.Fenced && (!b.InControlledShutdown || e.Sessions.drains(id))
}

// checkEpoch returns the broker's registration. It returns an error if the registration does not have
// the given epoch.
func (e *Env) checkEpoch(id int32, epoch int64) (*image.Broker, *Error) {
	b := e.Image.Cluster.Broker(ids.NodeID(id))
	if b == nil {
		return nil, errorf(kerr.StaleBrokerEpoch, "No broker registration found for broker id %d", id)
	}
	if b.Epoch != epoch {
		return nil, errorf(kerr.StaleBrokerEpoch, "Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}
