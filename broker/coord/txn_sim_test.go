package coord

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var txnTopicID = ids.TopicID{0x40, 15: 9}

// producerIDs returns the producer ids 1, 2, 3, …
type producerIDs struct {
	mu   sync.Mutex
	last int64
}

func (p *producerIDs) Next(done func(int64, error)) {
	p.mu.Lock()
	p.last++
	id := p.last
	p.mu.Unlock()
	done(id, nil)
}

// outcome is the result of a transaction, as reported to the producer.
type outcome int

const (
	unknown outcome = iota
	committed
	aborted
)

// simProducer simulates a transactional producer with failures: it stops during a transaction, it
// loses responses, and some of its requests arrive late.
type simProducer struct {
	w        *world
	rng      *rand.Rand
	id       string
	version  int16 // the transaction version that the client uses
	now      txnstate.Producer
	seq      map[int32]int32
	told     map[string]outcome  // transaction name → result that was reported to the producer
	sent     map[string][]string // transaction name → records, without those that arrive late
	offsets  []int               // numbers of the transactions that committed offsets in time, ascending
	requests sync.WaitGroup      // requests that arrive late
}

var errFenced = errors.New("the producer cannot go on")

// lateRecord is the prefix of records whose request may arrive after the end of the transaction. Such
// records never become visible, because the producer begins its next transaction with a new epoch.
const lateRecord = "late "

// retry calls f until f returns no error or an error that is not temporary.
func retry(f func() error) error {
	for {
		err := f()
		switch {
		case errors.Is(err, kerr.ConcurrentTransactions), errors.Is(err, kerr.CoordinatorLoadInProgress), errors.Is(err, kerr.CoordinatorNotAvailable),
			errors.Is(err, kerr.NotCoordinator), errors.Is(err, replica.ErrNotLeader):
			time.Sleep(7 * time.Millisecond)
		default:
			return err
		}
	}
}

func (p *simProducer) init() {
	if err := retry(func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &p.id, 2000
		answer := make(chan *kmsg.InitProducerIDResponse, 1)
		p.w.txns.InitProducerID(nil, req, func(r *kmsg.InitProducerIDResponse) { answer <- r })
		r := <-answer
		p.now, p.seq = txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}, map[int32]int32{}
		return kerr.ErrorForCode(r.ErrorCode)
	}); err != nil {
		p.w.t.Errorf("InitProducerId: %v", err)
	}
}

// send produces one record, in the same way as the Produce handler in broker/api.
func (p *simProducer) send(by txnstate.Producer, partition, seq int32, value string) error {
	b := batch.NewBuilder(batch.Options{Transactional: true, LeaderEpoch: ids.NoEpoch, Producer: &batch.Producer{ID: by.ID, Epoch: by.Epoch, Sequence: seq}})
	b.Append(now, nil, []byte(value), nil)
	data, err := b.Bytes()
	if err != nil {
		return err
	}
	tp := ids.TopicPartition{Topic: "t", Partition: partition}
	check := p.w.replicas.NewTransactionCheck(by.ID, by.Epoch, seq, p.version >= 2)
	for {
		answer := make(chan error, 1)
		p.w.replicas.Append(tp, slices.Clone(data), replica.AppendOptions{Acks: -1, Origin: partlog.Client, Epoch: ids.NoEpoch, Transaction: check},
			func(r replica.AppendResult) { answer <- r.Err })
		if err := <-answer; !errors.Is(err, replica.ErrUnconfirmed) {
			return err
		}
		codes := p.w.txns.Admit(txn.Addition{TransactionalID: p.id, Producer: by, Partitions: []ids.TopicPartition{tp}, Version: p.version})
		if err := kerr.ErrorForCode(codes[0]); err != nil {
			return err
		}
		check.Confirmed = true
		time.Sleep(time.Millisecond) // the transaction may end during this time
	}
}

func (p *simProducer) add(topic string, partition int32) error {
	return retry(func() error {
		answer := make(chan int16, 1)
		p.w.txns.AddPartitions(txn.Addition{TransactionalID: p.id, Producer: p.now, Partitions: []ids.TopicPartition{{Topic: topic, Partition: partition}}}, func(code int16) { answer <- code })
		return kerr.ErrorForCode(<-answer)
	})
}

// name returns the name of the producer's transaction with this number.
func (p *simProducer) name(number int) string { return fmt.Sprintf("%s-%d", p.id, number) }

// commitOffsets commits the number of the transaction as an offset of the producer's group. It does the
// same as Transactions.CommitOffsets, but with a pause in which the transaction may end.
func (p *simProducer) commitOffsets(by txnstate.Producer, number int) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version, req.TransactionalID, req.Group, req.Generation, req.ProducerID, req.ProducerEpoch = 3, p.id, p.id, -1, by.ID, by.Epoch
	if p.version >= 2 {
		req.Version = implicitOffsets
	}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(number), LeaderEpoch: -1}}}}
	confirmed, code := p.w.txns.confirmOffsets(ids.TopicPartition{Topic: ids.OffsetsTopic, Partition: p.w.groups.PartitionOf(p.id)}, req)
	if code != 0 {
		return kerr.ErrorForCode(code)
	}
	time.Sleep(time.Millisecond)
	answer := make(chan int16, 1)
	p.w.groups.TxnOffsetCommit(nil, req, confirmed, func(r *kmsg.TxnOffsetCommitResponse) { answer <- r.Topics[0].Partitions[0].ErrorCode })
	return kerr.ErrorForCode(<-answer)
}

// someOffsets commits offsets in some transactions. Sometimes the producer does not wait for the
// response and aborts the transaction, possibly before the request arrives. In this case someOffsets
// returns true.
func (p *simProducer) someOffsets(number int) (over bool, err error) {
	kind := p.rng.IntN(6)
	if kind > 1 {
		return false, nil
	}
	if p.version < 2 {
		if err := p.add(ids.OffsetsTopic, p.w.groups.PartitionOf(p.id)); err != nil {
			return false, err
		}
	}
	by := p.now
	if kind == 0 {
		p.offsets = append(p.offsets, number)
		return false, retry(func() error { return p.commitOffsets(by, number) })
	}
	delay := time.Duration(p.rng.IntN(4)) * time.Millisecond
	p.requests.Go(func() { time.Sleep(delay); _ = p.commitOffsets(by, number) })
	time.Sleep(time.Duration(p.rng.IntN(5)) * time.Millisecond / 2)
	if err := p.end(false); err != nil || p.version >= 2 {
		return true, err
	}
	return true, errFenced // the late offsets could become part of the next transaction, so the producer needs a new epoch
}

// end sends the EndTxn request. Sometimes the same request arrives again later, when the producer may
// already have begun its next transaction (KAFKA-17754). This is only simulated with transaction
// version 2, because earlier versions have no protection against it.
func (p *simProducer) end(commit bool) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 4, p.id, p.now.ID, p.now.Epoch, commit
	if p.version >= 2 {
		req.Version = 5
		if p.rng != nil && p.rng.IntN(4) == 0 {
			delay := time.Duration(p.rng.IntN(30)) * time.Millisecond
			p.requests.Go(func() { time.Sleep(delay); p.w.txns.EndTxn(req, func(*kmsg.EndTxnResponse) {}) })
		}
	}
	return retry(func() error {
		answer := make(chan *kmsg.EndTxnResponse, 1)
		p.w.txns.EndTxn(req, func(r *kmsg.EndTxnResponse) { answer <- r })
		r := <-answer
		if r.ErrorCode == 0 && p.version >= 2 {
			p.now, p.seq = txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}, map[int32]int32{}
		}
		return kerr.ErrorForCode(r.ErrorCode)
	})
}

// transaction runs one transaction. It returns an error if the producer cannot continue.
func (p *simProducer) transaction(number int) error {
	name := p.name(number)
	p.told[name] = aborted // the expected result until the producer asks to commit
	if over, err := p.someOffsets(number); over || err != nil {
		return err
	}
	for i := range 1 + p.rng.IntN(4) {
		partition, value, by := int32(p.rng.IntN(3)), fmt.Sprintf("%s/%d", name, i), p.now
		if p.version < 2 {
			if err := p.add("t", partition); err != nil {
				return err
			}
		}
		seq := p.seq[partition]
		if p.rng.IntN(12) == 0 { // the producer gives up before the request arrives
			delay := time.Duration(p.rng.IntN(4)) * time.Millisecond
			p.requests.Go(func() { time.Sleep(delay); _ = p.send(by, partition, seq, lateRecord+value) })
			time.Sleep(time.Duration(p.rng.IntN(5)) * time.Millisecond / 2)
			if err := p.end(false); err != nil || p.version >= 2 {
				return err
			}
			return errFenced // the sequence number may be used already, so the producer needs a new epoch (KIP-360)
		}
		p.sent[name] = append(p.sent[name], value)
		if err := retry(func() error { return p.send(by, partition, seq, value) }); err != nil {
			return err
		}
		p.seq[partition]++
		if p.rng.IntN(4) == 0 { // the same request arrives again on another connection
			delay := time.Duration(p.rng.IntN(60)) * time.Millisecond
			p.requests.Go(func() { time.Sleep(delay); _ = p.send(by, partition, seq, value) })
		}
		if p.rng.IntN(15) == 0 {
			return errFenced // the producer stops during the transaction
		}
	}
	commit, lost := p.rng.IntN(3) > 0, p.rng.IntN(10) == 0
	if commit {
		p.told[name] = unknown
	}
	if err := p.end(commit); err != nil || lost {
		return errFenced
	}
	if commit {
		p.told[name] = committed
	}
	return nil
}

func (p *simProducer) run(transactions int) {
	p.init()
	for i := range transactions {
		if err := p.transaction(i); err != nil {
			p.init()
		}
	}
	p.requests.Wait()
}

// leadPartition makes a broker the leader of a partition.
func (w *world) leadPartition(id ids.TopicID, partition int32, leader ids.NodeID) {
	w.apply(&records.PartitionChangeRecord{PartitionID: partition, TopicID: id, Leader: leader, LeaderRecoveryState: -1})
}

// visible reads the committed records of a partition. Every transaction must have ended.
func (w *world) visible(topic string, partition int32) (values []string) {
	log := &log{w.replicas, topic}
	end, _, err := log.Bounds(partition)
	pending := map[int64][]string{}
	for next := ids.Offset(0); err == nil && next < end; {
		var data []byte
		data, err = log.Read(partition, next, 1<<20)
		for len(data) > 0 && err == nil {
			var v batch.View
			if v, data, err = batch.Next(data); err != nil {
				break
			}
			next = v.NextOffset()
			it, _ := v.Iterate(1 << 20)
			for r := (batch.Record{}); it.Next(&r); {
				switch t, _ := batch.ControlTypeOf(r.Key); {
				case !v.IsTransactional(): // a coordinator's own record
				case !v.IsControl():
					pending[v.ProducerID()] = append(pending[v.ProducerID()], string(r.Value))
				case t == batch.ControlCommit:
					values = append(values, pending[v.ProducerID()]...)
					fallthrough
				default:
					delete(pending, v.ProducerID())
				}
			}
			it.Release()
		}
	}
	if err != nil || len(pending) > 0 {
		w.t.Errorf("%s-%d: %v, never ended: %v", topic, partition, err, pending)
	}
	return values
}

// TestTransactionsSurviveFailures: producers, coordinators and leaders of partitions fail at random
// steps, responses are lost and requests arrive late. At the end every transaction must have ended
// with the result that was reported to its producer. A transaction must be visible either completely
// or not at all. The offset of each producer's group must come from the last committed transaction that
// contained offsets. The test covers KAFKA-14402, KAFKA-17754 and KAFKA-9777. Clients may use a newer
// transaction version than the finalized level of the feature, for example after a downgrade.
//
// Consumers may read only records of transactions that have ended with a commit, so two transactions cannot read each
// other's records (the anomaly G1c). No late record of a replaced producer may become visible.
func TestTransactionsSurviveFailures(t *testing.T) {
	for _, c := range []struct{ level, version int16 }{{2, 2}, {0, 0}, {0, 2}, {1, 2}, {2, 0}} {
		first := testseed.Get()
		for i := range uint64(10) {
			seed := first + i
			t.Run(fmt.Sprintf("level %d version %d seed %d", c.level, c.version, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { simulateTransactions(t, c.level, c.version, rand.New(rand.NewPCG(seed, 1))) })
			})
		}
	}
}

// simulateTransactions runs producers that use a transaction version, with a level of the feature
// transaction.version.
func simulateTransactions(t *testing.T, level, version int16, rng *rand.Rand) {
	w := newWorld(t)
	w.apply(&records.FeatureLevelRecord{Name: image.TransactionVersionFeature, FeatureLevel: level})
	w.apply(topic(ids.TransactionsTopic, txnTopicID, 2, 1)...)
	var producers []*simProducer
	var running sync.WaitGroup
	for i := range 4 {
		p := &simProducer{w: w, rng: rand.New(rand.NewPCG(rng.Uint64(), 2)), id: fmt.Sprint("p", i), version: version, told: map[string]outcome{}, sent: map[string][]string{}}
		producers = append(producers, p)
		running.Go(func() { p.run(30) })
	}
	over := make(chan struct{})
	go func() { running.Wait(); close(over) }()
	var readers [3]simReader
	var reading sync.WaitGroup
	quiet := make(chan struct{})
	for i := range readers {
		readers[i] = simReader{w: w, partition: int32(i), aborted: map[int64]bool{}}
		reading.Go(func() { readers[i].run(quiet) })
	}
	for ended := false; !ended; {
		select {
		case <-over:
			ended = true
		case <-time.After(time.Duration(1+rng.IntN(40)) * time.Millisecond):
			id, partition := topicID, int32(rng.IntN(3))
			if coordinator := rng.IntN(3); coordinator < 2 {
				id, partition = []ids.TopicID{txnTopicID, offsetsID}[coordinator], int32(rng.IntN(2))
			}
			w.leadPartition(id, partition, 2)
			time.Sleep(time.Duration(rng.IntN(30)) * time.Millisecond)
			w.leadPartition(id, partition, 1)
		}
	}
	time.Sleep(10 * time.Second) // on the synthetic clock: open transactions time out
	close(quiet)
	reading.Wait()
	seen := map[string]int{}
	for partition := range int32(2) {
		w.visible(ids.OffsetsTopic, partition)
	}
	for partition := range int32(3) {
		committed := w.visible("t", partition)
		for _, v := range committed {
			seen[v]++
		}
		readers[partition].judge(committed)
	}
	for v := range seen {
		if strings.HasPrefix(v, lateRecord) {
			t.Errorf("%q joined a later transaction", v)
		}
	}
	for _, p := range producers {
		p.judge(t, seen)
		p.judgeOffset(t, seen)
	}
	w.groups.Close()
	w.txns.Close()
}

// judge compares the results that were reported to the producer with the visible records.
func (p *simProducer) judge(t *testing.T, seen map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(p.told)) {
		count := 0
		for _, v := range p.sent[name] {
			count += seen[v]
			if seen[v] > 1 {
				t.Errorf("%s is there %d times", v, seen[v])
			}
		}
		all := len(p.sent[name])
		if p.told[name] == committed && count != all || p.told[name] == aborted && count != 0 || count != 0 && count != all {
			t.Errorf("%s, outcome %d: %d of %d records are visible", name, p.told[name], count, all)
		}
	}
}

// judgeOffset compares the offset of the producer's group with the last committed transaction that
// contained offsets.
func (p *simProducer) judgeOffset(t *testing.T, seen map[string]int) {
	want := int64(-1)
	for _, number := range p.offsets {
		if sent := p.sent[p.name(number)]; len(sent) > 0 && seen[sent[0]] > 0 {
			want = int64(number)
		}
	}
	if offset, code := p.w.fetchOf(p.id, 0, true); offset != want || code != 0 {
		t.Errorf("group %s: offset %d with error %d, the last committed transaction with offsets is %d", p.id, offset, code, want)
	}
}
