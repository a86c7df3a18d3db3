package active

import (
	"iter"
	"math/rand/v2"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Quorum is the part of raftio.Node that the active controller uses. None of its methods waits
// for the goroutine that calls the Listener.
type Quorum interface {
	// Append queues one atomic batch and returns the offset of its last record.
	Append(epoch ids.LeaderEpoch, recs [][]byte, now int64) (ids.Offset, error)
	// EndOffset returns the lowest offset that the next batch may get.
	EndOffset() ids.Offset
	Resign(epoch ids.LeaderEpoch)
	UpgradeKRaftVersion(epoch ids.LeaderEpoch, level int16, validateOnly bool) (ids.Offset, error)
	WriteSnapshot(at ids.OffsetAndEpoch, appendTime int64, recs iter.Seq[[]byte]) error
	// State returns the voters and the level of kraft.version.
	State() (voters []ids.NodeID, kraftVersion int16)
}

// Command decides on one request.
type Command func(*decide.Env) (decide.Decision, error)

// notLeading is the epoch of a node that is not the active controller.
const notLeading ids.LeaderEpoch = -1

// core is the state of the controller's event loop. Only one goroutine calls its methods. The methods
// get the current time as an argument, in ms. This time does not jump when the system clock is set.
type core struct {
	o      Options
	quorum Quorum
	rand   *rand.Rand
	log    *zap.Logger
	wall   func() int64 // ms since 1970, for timestamps in records
	// publish passes a publication to the publishers. They receive all publications in order.
	publish func(publication)
	// snapshot starts writing a snapshot.
	snapshot func(at ids.OffsetAndEpoch, appendTime int64, img *image.Image)

	// committed is the image of all committed records, except the records of an open transaction.
	committed     *image.Image
	nextCommitted ids.OffsetAndEpoch // offset of the next committed record, and epoch of the latest committed record
	lastTime      int64              // append time of the latest committed record
	tx            *transaction       // open transaction in the committed log; nil if there is none

	leader ids.LeaderAndEpoch
	// epoch is the epoch in which this node is the active controller, or notLeading. The fields below are
	// used only while this node is the active controller.
	epoch       ids.LeaderEpoch
	hasResigned bool
	// isDeposed is set if the quorum has refused a NoOp record of this epoch, and has not reported the next leader yet.
	// No uncommitted record then delays a reply, and the reply to a heartbeat would renew a lease.
	isDeposed bool
	// pending is the committed image plus the changes of all uncommitted batches.
	pending        *image.Image
	queue          []appended     // uncommitted batches, oldest first
	pendingReplies []pendingReply // sorted by offset
	postponed      postponedRequests
	// nextTimeout is not later than the first timeout in pendingReplies.
	nextTimeout  int64
	appendOffset ids.Offset // lowest offset that the next batch may get
	sessions     *decide.Sessions
	// index is the partition index of the pending image. It is nil until a decision needs it.
	index  *image.PartitionIndex
	tokens decide.TokenIndex // of the pending image

	lastAppend    int64 // ms; decides when a NoOp record is due
	followerFetch int64 // ms, latest fetch of another node
	snapshotBytes int64 // bytes committed since the latest snapshot was started
	snapshotTime  int64 // ms, when the latest snapshot was started

	metrics loopMetrics
	tasks   periodicTasks
	events  partitionEvents // not logged yet
	// waiting are the partitions whose unclean recovery waited at the latest election.
	waiting decide.Recoveries
}

// transaction is an open metadata transaction. The field delta has the changes since the transaction's
// BeginTransaction record.
type transaction struct{ delta *image.Delta }

// appended is a batch that this controller has appended and that is not committed yet.
type appended struct {
	at    int64 // ms
	last  ids.Offset
	delta *image.Delta
	image *image.Image
	// The field `closes` is true if the batch ends a transaction that the previous active controller did
	// not end.
	closes bool
}

// pendingReply is a response that waits until the log is committed up to an offset.
type pendingReply struct {
	offset ids.Offset
	resp   kmsg.Response
	reply  Reply
	until  int64 // time at which the request times out, in ms
}

// Reply receives the response to a request, or an error of type *decide.Error.
type Reply func(kmsg.Response, error)

// publication is a committed change, with the replies to send after the change was published. If delta
// is nil, there are only replies.
type publication struct {
	delta   *image.Delta
	image   *image.Image
	replies []func()
}

func newCore(o Options) *core {
	return &core{
		o: o, rand: rand.New(rand.NewPCG(o.Seed, o.Seed^0x9e3779b97f4a7c15)), log: o.Logger,
		committed: image.Empty(), nextCommitted: ids.OffsetAndEpoch{Epoch: ids.NoEpoch}, epoch: notLeading, nextTimeout: noDeadline,
		leader: ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch},
	}
}

// ErrNotController is the error that a node returns if it is not the active controller.
var ErrNotController = &decide.Error{Code: kerr.NotController.Code, Message: "The active controller is another node."}
