package raft

import "github.com/gregorbroker/gregor/protocol/ids"

// Code is one of Kafka's error codes.
type Code int16

// These are the Kafka error codes that this package uses.
const (
	UnknownServerError  Code = -1
	None                Code = 0
	NotLeaderOrFollower Code = 6
	RequestTimedOut     Code = 7
	BrokerNotAvailable  Code = 8
	UnsupportedVersion  Code = 35
	InvalidRequest      Code = 42
	FencedLeaderEpoch   Code = 74
	UnknownLeaderEpoch  Code = 75
	InconsistentCluster Code = 104
	SnapshotNotFound    Code = 98
	PositionOutOfRange  Code = 99
	InvalidVoterKey     Code = 125
	DuplicateVoter      Code = 126
	VoterNotFound       Code = 127
)

// Target is a node to which a request is sent. If only the bootstrap address of a node is known, its
// ID is less than -1.
type Target struct {
	ID        ids.NodeID
	Endpoints []Endpoint
}

// Message is a request or a reply, sent or received.
type Message struct {
	// Call links a reply to its request. The core chooses the number for requests that it sends. The
	// driver chooses it for requests that the node receives.
	Call uint64
	// The field To is set in requests that the core sends. The field From is the sender of a received
	// reply.
	To   Target
	From ids.NodeID
	Body Body
	// History is what the sender knows to be committed. It is nil if the sender does not say so, as Apache Kafka.
	History *History
	// Connection is the number of the connection on which a reply has arrived.
	Connection uint64
}

// Body is the content of a Message. Each kind of message has its own type.
type Body interface{ body() }

// LeaderInfo is the information about the leader that every reply contains.
type LeaderInfo struct {
	Err       Code
	Leader    ids.NodeID // NoNode when unknown
	Epoch     ids.LeaderEpoch
	Endpoints []Endpoint // endpoints of the leader; empty when unknown
}

// VoteRequest asks for a vote. If PreVote is set, it only asks whether the voter would grant its vote
// (KIP-996).
type VoteRequest struct {
	Candidate ReplicaKey
	// Voter is the replica that the candidate wants to ask. Vote requests before version 1 do not contain
	// this replica. For these requests, Voter.ID is NoNode.
	Voter   ReplicaKey
	Epoch   ids.LeaderEpoch
	Last    ids.OffsetAndEpoch // the candidate's log end and the epoch of its last record
	PreVote bool
}

// VoteReply answers VoteRequest.
type VoteReply struct {
	LeaderInfo
	Granted bool
}

// BeginEpochRequest informs a voter of the elected leader.
type BeginEpochRequest struct {
	Leader    ids.NodeID
	Epoch     ids.LeaderEpoch
	Endpoints []Endpoint
	Voter     ReplicaKey // the replica that the leader wants to inform; ID is NoNode if unknown
}

// BeginEpochReply answers BeginEpochRequest.
type BeginEpochReply struct{ LeaderInfo }

// EndEpochRequest informs a voter that the leader has resigned. The first voter in Successors
// campaigns at once, the others a little later.
type EndEpochRequest struct {
	Leader     ids.NodeID
	Epoch      ids.LeaderEpoch
	Endpoints  []Endpoint
	Successors []ReplicaKey
}

// EndEpochReply answers EndEpochRequest.
type EndEpochReply struct{ LeaderInfo }

// FetchRequest asks for records, beginning at the offset in the field Last. It also acknowledges all
// records before this offset. If the sender is a voter, these records are on its disk.
type FetchRequest struct {
	Replica       ReplicaKey
	Epoch         ids.LeaderEpoch // leader epoch that the sender knows
	Last          ids.OffsetAndEpoch
	HighWatermark ids.Offset // high watermark of the sender; NoOffset if unknown
	MaxWait       int64      // ms
	MaxBytes      int32
}

// FetchReply contains one of three things: records, the position at which the logs differ, or the id
// of a snapshot that the follower must load first.
type FetchReply struct {
	LeaderInfo
	HighWatermark ids.Offset
	LogStart      ids.Offset
	Diverging     *ids.OffsetAndEpoch
	Snapshot      *ids.OffsetAndEpoch
	// Read is set by the leader's core. It tells the driver to add data of the log to the reply, from the
	// offset ReadFrom on. The driver adds up to MaxBytes, but at least one batch.
	Read     bool
	ReadFrom ids.Offset
	MaxBytes int32
	Data     []byte // the encoded batches; not used by the core
	// Entries are the batches in Data. The follower's driver has checked them.
	Entries []Entry
	Match   Match // of the first entry; set by the follower's driver
}

// SnapshotRequest asks for a part of a snapshot.
type SnapshotRequest struct {
	Replica  ReplicaKey
	Epoch    ids.LeaderEpoch
	ID       ids.OffsetAndEpoch
	Position int64
	MaxBytes int32
}

// SnapshotReply contains a part of a snapshot. If the leader's core sets no error, the driver reads
// the data from the file. If the driver cannot read the data, it sets Err to SnapshotNotFound or
// PositionOutOfRange.
type SnapshotReply struct {
	LeaderInfo
	ID       ids.OffsetAndEpoch
	Position int64
	Size     int64
	MaxBytes int32
	Data     []byte
}

// AddVoterRequest adds a replica to the voters. The replica must have caught up as an observer
// (KIP-853).
type AddVoterRequest struct {
	Voter            ReplicaKey
	Endpoints        []Endpoint
	AckWhenCommitted bool
	Timeout          int64 // ms
}

// RemoveVoterRequest removes a replica from the voters.
type RemoveVoterRequest struct{ Voter ReplicaKey }

// UpdateVoterRequest informs the leader of a voter's endpoints and supported levels of kraft.version.
type UpdateVoterRequest struct {
	Epoch ids.LeaderEpoch
	Voter Voter
}

// VoterReply answers AddVoterRequest, RemoveVoterRequest and UpdateVoterRequest.
type VoterReply struct {
	LeaderInfo
	Text string // explains Err to an administrator; empty in answers to UpdateVoterRequest
}

// VersionsRequest asks a replica which levels of kraft.version it supports.
type VersionsRequest struct{}

// VersionsReply answers VersionsRequest. Known is false if the replica does not know kraft.version.
type VersionsReply struct {
	Err                Code
	Known              bool
	MinKRaft, MaxKRaft int16
}

// Unreachable is passed to the core instead of a reply when the connection failed. Refused is set if
// no process listens on the port: the peer's process has ended, but its host still runs.
type Unreachable struct{ Refused bool }

// Receiving is passed to the core from time to time while a reply arrives slowly. The request stays outstanding.
type Receiving struct{}

// OtherHistory answers any request from a node that has another history of the metadata.
type OtherHistory struct{}

func (OtherHistory) body()       {}
func (VoteRequest) body()        {}
func (VoteReply) body()          {}
func (BeginEpochRequest) body()  {}
func (BeginEpochReply) body()    {}
func (EndEpochRequest) body()    {}
func (EndEpochReply) body()      {}
func (FetchRequest) body()       {}
func (FetchReply) body()         {}
func (SnapshotRequest) body()    {}
func (SnapshotReply) body()      {}
func (AddVoterRequest) body()    {}
func (RemoveVoterRequest) body() {}
func (UpdateVoterRequest) body() {}
func (VoterReply) body()         {}
func (VersionsRequest) body()    {}
func (VersionsReply) body()      {}
func (Unreachable) body()        {}
func (Receiving) body()          {}
