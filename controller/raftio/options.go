package raftio

import (
	"context"
	"errors"
	"iter"
	"net"
	"time"

	"github.com/gregorbroker/gregor/controller/clustertime"
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
)

// Errors of a Node.
var (
	// ErrNotLeader: the node is not the leader in the epoch that was passed to Append.
	ErrNotLeader = errors.New("not the leader of the metadata quorum in this epoch")
	// ErrClosed: the node was closed, or its disk failed.
	ErrClosed = errors.New("raft node is closed")
	// ErrBatchTooLarge: the records of one Append do not fit into one batch.
	ErrBatchTooLarge = errors.New("records exceed the largest metadata batch")
	// ErrInvalidKRaftVersion: kraft.version cannot be set to this level now.
	ErrInvalidKRaftVersion = errors.New("invalid kraft.version update")
	// ErrDamaged: a record is damaged or missing, although it was committed and on disk. The error names
	// the file and the position. To repair the replica, empty its folder and let it fetch the log again,
	// as a voter with a new directory id.
	ErrDamaged = errors.New("the metadata log is damaged")
	// ErrSnapshotNotAllowed: the position is not committed.
	ErrSnapshotNotAllowed = errors.New("no snapshot can be made at this position")
	// ErrSnapshotExists: there is a snapshot of this position or a later one, so no other is needed.
	ErrSnapshotExists = errors.New("a snapshot of this or a later position exists")
)

// Options configure a Node. FS, Dir, ClusterID, DirectoryID, NodeID and Listener are required.
type Options struct {
	FS  vfs.FS
	Dir string // the folder __cluster_metadata-0, which is created if it does not exist

	ClusterID   string
	DirectoryID ids.DirectoryID // from meta.properties in metadata.log.dir
	NodeID      ids.NodeID
	// CanBeVoter is true if process.roles contains the role controller. Other nodes are observers.
	CanBeVoter bool
	// StaticVoters is controller.quorum.voters, without directory ids. It applies only while neither the
	// log nor a snapshot has a voter set.
	StaticVoters []raft.Voter
	// Bootstrap is controller.quorum.bootstrap.servers as host:port. A node asks these servers for the
	// leader.
	Bootstrap []string
	// Endpoints are the advertised controller listeners of this node, in the order of
	// controller.listener.names. The list is empty on a broker that is not a controller.
	Endpoints []raft.Endpoint
	// ListenerName is the listener by which the other voters are reached.
	ListenerName string
	// receivedOn is the listener that received the request to answer. If it is empty, it is ListenerName.
	receivedOn string
	// AutoJoin is controller.quorum.auto.join.enable.
	AutoJoin bool

	Config Config

	// Dial opens a connection that is ready for requests, after TLS and SASL. nil = plaintext TCP.
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	Listener Listener
	// Contradicts returns the evidence that a snapshot cannot follow the committed records, or "". It is asked about snapshots
	// that do not name their history, such as Apache Kafka's. It may be nil.
	Contradicts func(own, offered Batches) (string, error)
	Clock       func() time.Time // nil = time.Now
	// ClusterTime gets the clocks of the other nodes. If it is nil, this node compares no clocks.
	ClusterTime *clustertime.Clock
	Seed        uint64      // for election timeouts; 0 = random
	Logger      *zap.Logger // nil = none
	// Failed is called once, from another goroutine, when the disk failed. The process should end.
	Failed func(error)
}

// Config holds the quorum's properties of server.properties. The value 0 selects Kafka's default. The
// defaults are listed in brackets.
type Config struct {
	// Silence is the time after which an overdue request is repeated on a new connection, if no byte arrives; 0 = RequestTimeout.
	Silence time.Duration

	ElectionTimeout  time.Duration // controller.quorum.election.timeout.ms (1 s)
	FetchTimeout     time.Duration // controller.quorum.fetch.timeout.ms (2 s)
	ElectionBackoff  time.Duration // controller.quorum.election.backoff.max.ms (1 s)
	RequestTimeout   time.Duration // controller.quorum.request.timeout.ms (2 s)
	RetryBackoff     time.Duration // controller.quorum.retry.backoff.ms (20 ms)
	AppendLinger     time.Duration // controller.quorum.append.linger.ms; if it is not set, records are appended at once
	SegmentBytes     int64         // metadata.log.segment.bytes (1 GiB)
	SegmentMs        int64         // metadata.log.segment.ms (7 days)
	RetentionBytes   int64         // metadata.max.retention.bytes (100 MiB)
	RetentionMs      int64         // metadata.max.retention.ms (7 days)
	FetchMaxWait     time.Duration // (500 ms) how long a leader may hold a follower's fetch
	FetchMaxBytes    int32         // controller.quorum.fetch.max.bytes (1 MiB)
	SnapshotMaxBytes int32         // controller.quorum.fetch.snapshot.max.bytes (1 MiB)
	MaxBatchBytes    int           // (8 MiB) limit of one Append
}

// Listener receives the committed metadata. One goroutine calls its methods in log order. Only the end of
// this node's leadership may be reported by another one. The methods must not call Node methods that block.
type Listener interface {
	// Committed delivers data batches in offset order, each once. Control records are left out.
	Committed(batches []CommittedBatch)
	// LoadSnapshot replaces everything that was delivered before. The reader is closed after the call. A
	// leader never loads a snapshot.
	LoadSnapshot(r *SnapshotReader)
	// LeaderChanged reports the current leader, NoNode if unknown. It reports this node as the leader only
	// after all records before its epoch were delivered, so that the new active controller starts with a
	// complete image. The controller passes the epoch to Append.
	LeaderChanged(ids.LeaderAndEpoch)
}

// Batches yields the batches of a snapshot or log in order. An error ends it.
type Batches = iter.Seq2[CommittedBatch, error]

// CommittedBatch is one atomic batch of metadata records.
type CommittedBatch struct {
	BaseOffset, LastOffset ids.Offset
	Epoch                  ids.LeaderEpoch
	AppendTime             int64    // ms since 1970, set by the leader
	Bytes                  int      // size of the batch in the log
	Records                [][]byte // framed metadata records, which may be kept but not changed
}
