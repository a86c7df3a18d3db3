package growth

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
)

const (
	// topic has the partition 0 that all requests name. Broker 1 leads it, and broker 2 follows.
	topic = "growth"
	// valueBytes is the size of the records that fill the partition. Each of them gets an entry in the indexes.
	valueBytes = 4 << 10
	// segmentMs lets a gap between timestamps seal a segment.
	segmentMs = 60_000

	transactionalID = "transactions"
)

var replicas = []int32{1, 2}

// workload is the state of the clients.
type workload struct {
	ctx     context.Context
	cluster Cluster
	all     []*connection

	leader, groups, transactions *connection // to broker 1, and to the coordinators
	topicID                      [16]byte
	named                        int // a number that makes names unique

	timestamp int64    // of the last record, in ms
	end       int64    // the offset after the last record
	filled    []record // the records of fill

	idempotent, transactional batch.Producer
	session                   kmsg.FetchRequest
	replacedSession           int32
	consumer                  kmsg.ConsumerGroupHeartbeatRequest
	classic                   classicGroup
	worker                    worker
}

type record struct{ offset, timestamp int64 }

// middle returns the record that consumers fetch and search for.
func (w *workload) middle() record { return w.filled[len(w.filled)/2] }

func (w *workload) newName() string {
	w.named++
	return fmt.Sprint("other-", w.named)
}

func (w *workload) dial(address string) (*connection, error) {
	nc, err := w.cluster.Dial(w.ctx, address)
	if err != nil {
		return nil, err
	}
	w.all = append(w.all, &connection{Conn: nc})
	deadline, _ := w.ctx.Deadline()
	return w.all[len(w.all)-1], nc.SetDeadline(deadline)
}

func (w *workload) close() {
	for _, c := range w.all {
		c.Close()
	}
}

// prepare creates a little of everything that the requests need.
func (w *workload) prepare() (err error) {
	// The records are later than all markers of transactions, which a search by time would otherwise find first.
	w.timestamp = time.Now().Add(time.Hour).UnixMilli()
	if w.leader, err = w.dial(w.cluster.Address); err != nil {
		return err
	}
	for _, step := range []func() error{
		w.awaitBrokers, w.allowClients, w.createTopic, w.findCoordinators, w.initProducers,
		func() error { return w.fill(8) }, w.openSession, w.joinGroups, w.joinShareGroup,
	} {
		if err := retry(w.ctx, step); err != nil {
			return err
		}
	}
	return nil
}

func (w *workload) awaitBrokers() error {
	resp, err := ask[*kmsg.MetadataResponse](w.leader, &kmsg.MetadataRequest{Version: 12})
	if err == nil && len(resp.Brokers) < len(replicas) {
		return errNotYet
	}
	return err
}

func (w *workload) allowClients() error {
	return w.leader.send(&kmsg.CreateACLsRequest{Version: 3, Creations: []acl{
		allow("ANONYMOUS", kmsg.ACLResourceTypeTopic, "*", kmsg.ACLResourcePatternTypeLiteral),
		allow("ANONYMOUS", kmsg.ACLResourceTypeGroup, "*", kmsg.ACLResourcePatternTypeLiteral),
	}})
}

type acl = kmsg.CreateACLsRequestCreation

func allow(user string, t kmsg.ACLResourceType, name string, p kmsg.ACLResourcePatternType) acl {
	return acl{ResourceType: t, ResourceName: name, ResourcePatternType: p, Principal: "User:" + user, Host: "*",
		Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow}
}

func (w *workload) createTopic() error {
	resp, err := w.createTopics(topic)
	if err == nil {
		w.topicID = resp.Topics[0].TopicID
	}
	return err
}

func (w *workload) createTopics(names ...string) (*kmsg.CreateTopicsResponse, error) {
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name,
			NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
			Configs: []kmsg.CreateTopicsRequestTopicConfig{
				{Name: "message.timestamp.after.max.ms", Value: new(fmt.Sprint(int64(math.MaxInt64)))},
				{Name: "segment.ms", Value: new(fmt.Sprint(segmentMs))},
				{Name: "min.insync.replicas", Value: new("2")},
			}})
	}
	return ask[*kmsg.CreateTopicsResponse](w.leader, req)
}

func (w *workload) findCoordinators() (err error) {
	if w.groups, err = w.dialCoordinator(0); err == nil {
		w.transactions, err = w.dialCoordinator(1)
	}
	return err
}

func (w *workload) dialCoordinator(kind int8) (*connection, error) {
	resp, err := ask[*kmsg.FindCoordinatorResponse](w.leader, findCoordinator(kind))
	if err != nil {
		return nil, err
	}
	c := resp.Coordinators[0]
	return w.dial(net.JoinHostPort(c.Host, fmt.Sprint(c.Port)))
}

func findCoordinator(kind int8) kmsg.Request {
	return &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: kind, CoordinatorKeys: []string{"any"}}
}

func (w *workload) initProducers() (err error) {
	if w.idempotent, err = w.initProducer(nil); err == nil {
		w.transactional, err = w.initProducer(new(transactionalID))
	}
	return err
}

func (w *workload) initProducer(id *string) (batch.Producer, error) {
	resp, err := ask[*kmsg.InitProducerIDResponse](w.transactions, &kmsg.InitProducerIDRequest{Version: 5,
		TransactionalID: id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1})
	if err != nil {
		return batch.Producer{}, err
	}
	return batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}, nil
}

// newBatch returns a batch with one record.
func (w *workload) newBatch(o batch.Options, size int) []byte {
	w.timestamp++
	b := batch.NewBuilder(o)
	b.Append(w.timestamp, nil, make([]byte, size), nil)
	v, _ := b.Bytes() // only a compressor can fail
	return v
}

func newProduce(topics ...kmsg.ProduceRequestTopic) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 60_000, Topics: topics}
}

// produce appends a record to the partition, and waits until the follower has fetched it.
func (w *workload) produce(p *batch.Producer, size int) error {
	o := batch.Options{Producer: p, Transactional: p == &w.transactional}
	req := newProduce(kmsg.ProduceRequestTopic{Topic: topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: w.newBatch(o, size)}}})
	if o.Transactional {
		req.TransactionID = new(transactionalID)
	}
	return retry(w.ctx, func() error {
		resp, err := ask[*kmsg.ProduceResponse](w.leader, req)
		if err == nil {
			w.end = resp.Topics[0].Partitions[0].BaseOffset + 1
			p.Sequence++
		}
		return err
	})
}

// fill appends n large records.
func (w *workload) fill(n int) error {
	return repeat(n, func() error { return w.fillAs(&w.idempotent) })
}

func (w *workload) fillAs(p *batch.Producer) error {
	err := w.produce(p, valueBytes)
	w.filled = append(w.filled, record{w.end - 1, w.timestamp})
	return err
}

// seal begins a new segment.
func (w *workload) seal() error {
	w.timestamp += segmentMs + 1
	return w.fill(1)
}

// endTransaction returns when the marker is in the partition.
func (w *workload) endTransaction(commit bool) error {
	p := &w.transactional
	resp, err := ask[*kmsg.EndTxnResponse](w.transactions, &kmsg.EndTxnRequest{Version: 5,
		TransactionalID: transactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: commit})
	if err != nil {
		return err
	}
	*p = batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
	marker := newFetch(w.end, readCommitted)
	marker.MaxWaitMillis = 60_000
	w.end++
	return w.fetchRecords(marker)
}

const (
	readUncommitted = iota
	readCommitted
)

// newFetch returns a request without a session, for one record of fill.
func newFetch(offset int64, isolation int8) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, valueBytes
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = 12, 1, 1<<20, isolation, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (w *workload) fetchRecords(req *kmsg.FetchRequest) error {
	resp, err := ask[*kmsg.FetchResponse](w.leader, req)
	if err == nil && (len(resp.Topics) == 0 || len(resp.Topics[0].Partitions[0].RecordBatches) == 0) {
		return fmt.Errorf("a fetch has returned no records: %w", errNotYet)
	}
	return err
}

// askForSession first closes the session `former`, unless that is 0. It returns 0 if the cache is full.
func (w *workload) askForSession(former int32) (id int32, err error) {
	req := newFetch(w.end, readUncommitted)
	req.SessionID, req.SessionEpoch = former, 0
	resp, err := ask[*kmsg.FetchResponse](w.leader, req)
	if err != nil {
		return 0, err
	}
	return resp.SessionID, nil
}

func (w *workload) openSession() (err error) {
	w.session = *newFetch(0, readUncommitted)
	w.session.SessionEpoch = 0
	if w.session.SessionID, err = w.askForSession(0); err == nil && w.session.SessionID == 0 {
		return errors.New("the first consumer gets no fetch session")
	}
	return err
}

// settle lets the clients follow the changes that a size has made.
func (w *workload) settle() error {
	w.session.SessionEpoch++
	err := w.leader.send(&w.session)
	if errors.Is(err, kerr.FetchSessionIDNotFound) { // a slow machine has let it become stale
		err = w.openSession()
	}
	if err != nil {
		return err
	}
	return retry(w.ctx, w.reconcile)
}

func repeat(n int, step func() error) (err error) {
	for ; n > 0 && err == nil; n-- {
		err = step()
	}
	return err
}
