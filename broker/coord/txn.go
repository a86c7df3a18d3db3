package coord

import (
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// Transactions is the transaction coordinator of this broker, connected to the broker's partitions and
// to the other brokers.
type Transactions struct {
	*txn.Service
	node     ids.NodeID
	replicas *replica.Manager
	image    func() *image.Image
	broker   *configs.Values
	groups   *Groups
	peers    *peers
	markers  *markerWriter

	// Before transaction version 2, a late request would count for the producer's next transaction.
	lateChanges              *lateRequests[transactionOwner]
	lateOffsets, lateMarkers *lateRequests[producerPartition]
}

type transactionOwner struct {
	id       string
	producer txnstate.Producer
}

type producerPartition struct {
	producer int64
	tp       ids.TopicPartition
}

// TransactionOptions are the dependencies of NewTransactions.
type TransactionOptions struct {
	Broker
	Groups *Groups
	IDs    txn.ProducerIDs
	Dial   DialPeer // connects to other brokers
	Logger *zap.Logger
}

// NewTransactions returns the transaction coordinator and registers it with the replicas. It must be
// called before the first Apply of the replicas.
func NewTransactions(o TransactionOptions) *Transactions {
	t := &Transactions{node: o.Node, replicas: o.Replicas, image: o.Image, broker: o.Config(), groups: o.Groups, peers: newPeers(o.Dial),
		lateChanges: newLateRequests[transactionOwner](o.Replicas), lateOffsets: newLateRequests[producerPartition](o.Replicas), lateMarkers: newLateRequests[producerPartition](o.Replicas)}
	// The markers have connections of their own. A broker answers them when they are replicated, and a producer that
	// begins another transaction must not wait for this.
	t.markers = &markerWriter{node: o.Node, replicas: o.Replicas, image: o.Image, now: o.Now, groups: o.Groups, peers: newPeers(o.Dial), logger: o.Logger}
	t.markers.attempts.Store(o.Now().UnixMicro()) // above those of earlier processes
	t.Service = txn.New(txn.Options{
		Config:  transactionConfig(o.Config()),
		Log:     &log{o.Replicas, ids.TransactionsTopic},
		Clock:   runtime.SystemClock{Wall: o.Now, Expiry: o.ExpiryTime},
		Logger:  o.Logger,
		IDs:     o.IDs,
		Table:   o.Tables.TransactionalIDs,
		Markers: t.markers,
		Partitions: func() int32 {
			return topics{o.Image}.Partitions(ids.TransactionsTopic)
		},
		Version: func() int16 { return o.Image().Features.Level(image.TransactionVersionFeature) },
	})
	o.Replicas.OnLeadership(ids.TransactionsTopic, func(partition int32, leader bool, epoch ids.LeaderEpoch) {
		if leader {
			t.Lead(partition, epoch)
		} else {
			t.Resign(partition, epoch)
		}
	})
	o.Replicas.OnHighWatermark(ids.TransactionsTopic, t.Committed)
	return t
}

func transactionConfig(v *configs.Values) txn.Config {
	abortCheck := int64(0)
	if key := prop.TransactionAbortTimedOutTransactionCleanupIntervalMs; v.IsSet(key) { // by default the interval is 0, because Kafka's default would only delay aborts
		abortCheck = int64(v.Int(key))
	}
	return txn.Config{
		AbortCheck:        abortCheck,
		IDExpiration:      int64(v.Int(prop.TransactionalIDExpirationMs)),
		IDExpirationCheck: int64(v.Int(prop.TransactionRemoveExpiredTransactionCleanupIntervalMs)),
		CompletionWait:    int64(v.Int(prop.AddPartitionsToTxnRetryBackoffMaxMs)),
		CommitTimeout:     int64(v.Int(prop.RequestTimeoutMs)),
		LoadBufferBytes:   v.Int(prop.TransactionStateLogLoadBufferSize),
	}
}

// MayBeLate reports whether a producer's request to its coordinator may have been overtaken by its own retry. The caller
// then answers with COORDINATOR_LOAD_IN_PROGRESS. A late copy would begin or end another transaction, or fence the producer.
func (t *Transactions) MayBeLate(a conn.Arrival, id string, p txnstate.Producer) bool {
	partition, _ := t.PartitionOf(id)
	return !t.lateChanges.admit(a, transactionOwner{id, p}, ids.TopicPartition{Topic: ids.TransactionsTopic, Partition: partition})
}

// Close ends the coordinator and its connections.
func (t *Transactions) Close() {
	t.Service.Close()
	t.peers.close()
	t.markers.peers.close()
}
