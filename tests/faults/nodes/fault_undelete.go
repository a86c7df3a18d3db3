package nodes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// undeletion has a topic that is deleted under load, and a witness topic to which its transactions write too.
type undeletion struct {
	r             *run
	name, witness string
	acknowledged  map[string]int64 // offsets by value; only the plain producer writes it
}

const undeletedPartitions = 3

// undeleteTopic deletes a topic while clients write to it, and brings it back. Most times a node crashes meanwhile.
func undeleteTopic(r *run, s step) error {
	name := fmt.Sprint("undeleted-", r.Faults[s.name])
	u := &undeletion{r: r, name: name, witness: name + "-witness", acknowledged: map[string]int64{}}
	if err := errors.Join(r.createTopic(r.replicated(u.name, undeletedPartitions)), r.createTopic(r.replicated(u.witness, 1))); err != nil {
		return err
	}
	if s.lossy { // a late copy of the creation would take the name of the deleted topic
		time.Sleep(3 * r.timeout)
	}
	stop, err := u.startLoad()
	defer stop()
	if err != nil {
		return err
	}
	wait := func() time.Duration {
		return time.Duration(logUniform(s.rnd, 1, int(r.timeout.Milliseconds()))) * time.Millisecond
	}
	crashed, crashAt, delay, down := make(chan error, 1), s.rnd.IntN(3), wait(), 4*wait()
	crash := func() {
		time.Sleep(delay / 8)
		r.say("node %d crashes", s.node)
		err := r.crash(s.node)
		time.Sleep(down)
		crashed <- errors.Join(err, r.cluster.Launch([]int{s.node}))
	}
	for i, do := range []func() error{u.delete, u.undelete} {
		if time.Sleep(wait()); i == crashAt {
			go crash()
		}
		if err == nil {
			err = do()
		}
	}
	if crashAt < 2 {
		err = errors.Join(err, <-crashed)
	}
	time.Sleep(r.session())
	if stop(); err != nil {
		return err
	}
	return inOrder(r.inSync, u.judge)
}

func (u *undeletion) client(more ...kgo.Opt) *kgo.Client {
	if u.r.size.on(login) {
		more = append(more, u.r.as(superUser, load.Secret))
	}
	return u.r.newClient(more...)
}

// startLoad returns when every partition has a record.
func (u *undeletion) startLoad() (stop func(), _ error) {
	ctx, cancel := context.WithCancel(context.Background())
	plain, transactional := u.client(), u.client(kgo.TransactionalID(u.name), kgo.TransactionTimeout(u.r.session()))
	var clients sync.WaitGroup
	var written, ended atomic.Int32
	clients.Go(func() {
		for n := int32(0); ctx.Err() == nil; n++ {
			record := &kgo.Record{Topic: u.name, Partition: n % undeletedPartitions, Value: fmt.Append(nil, "plain-", n)}
			if produceUntil(ctx, plain, record) {
				u.acknowledged[string(record.Value)] = record.Offset
				written.Add(1)
			}
			u.r.pause(ctx, u.r.timeout/50)
		}
	})
	clients.Go(func() {
		_ = transactional.Ping(ctx) // a client that knows no broker yet begins with transaction version 1, whose outcome may be unknown
		for n := int32(0); ctx.Err() == nil && transactional.BeginTransaction() == nil; n++ {
			value := fmt.Append(nil, "transaction-", n)
			sent := produceUntil(ctx, transactional, &kgo.Record{Topic: u.witness, Value: value}) &&
				produceUntil(ctx, transactional, &kgo.Record{Topic: u.name, Partition: n % undeletedPartitions, Value: value})
			if u.r.pause(ctx, u.r.timeout/10); !sent || transactional.EndTransaction(ctx, n%4 != 3) != nil {
				return // the coordinator ends the transaction
			}
			ended.Add(1)
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		clients.Wait()
		plain.Close()
		transactional.Close()
	})
	return stop, u.r.retry("records in "+u.name, func(context.Context) error {
		if written.Load() < undeletedPartitions || ended.Load() == 0 {
			return errors.New("too few are acknowledged")
		}
		return nil
	})
}

// produceUntil reports whether a record was acknowledged. ProduceSync would outlast ctx once the record is sent.
func produceUntil(ctx context.Context, cl *kgo.Client, record *kgo.Record) bool {
	done := make(chan error, 1)
	cl.Produce(ctx, record, func(_ *kgo.Record, err error) { done <- err })
	select {
	case err := <-done:
		return err == nil
	case <-ctx.Done():
		return false
	}
}

func (u *undeletion) delete() error {
	return u.r.retry("the deletion of "+u.name, func(ctx context.Context) error {
		if _, err := u.r.admin.DeleteTopic(ctx, u.name); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
		return nil
	})
}

// undelete repeats the command, which the time limit of each attempt may interrupt anywhere.
func (u *undeletion) undelete() error {
	last := ""
	return u.r.retry("the return of "+u.name, func(ctx context.Context) error {
		plan, err := topic.PlanUndelete(ctx, u.r.client, u.name, topic.UndeleteOptions{})
		if err == nil {
			err = plan.Execute(ctx, u.r.client, false)
		}
		if err == nil {
			u.r.say("%s has returned; open transactions: %d", u.name, len(plan.Transactions))
		} else if err.Error() != last { // the final error may only say that the topic has expired
			last = err.Error()
			u.r.say("undelete: %s", last)
		}
		return err
	})
}

// judge checks that acknowledged records have their offsets, and that each transaction is in both topics or in neither.
func (u *undeletion) judge() error {
	var found map[string]map[string]int64
	err := u.r.retry("the records of "+u.name, func(ctx context.Context) (err error) {
		found, err = u.read(ctx)
		return err
	})
	if err != nil {
		return err
	}
	for value, offset := range u.acknowledged {
		if at, ok := found[u.name][value]; !ok || at != offset {
			u.r.violate("undelete: %s was acknowledged at offset %d of %s; found: %v, at %d", value, offset, u.name, ok, at)
		}
	}
	for in, other := range map[string]string{u.name: u.witness, u.witness: u.name} {
		for value := range found[in] {
			if _, ok := found[other][value]; !ok && strings.HasPrefix(value, "transaction") {
				u.r.violate("undelete: %s is committed in %s, but not in %s", value, in, other)
			}
		}
	}
	return nil
}

// read returns the offsets of the committed records by topic and value. It fails while a transaction is open.
func (u *undeletion) read(ctx context.Context) (map[string]map[string]int64, error) {
	ends, err := u.r.admin.ListEndOffsets(ctx, u.name, u.witness)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	cl := u.client(kgo.ConsumeTopics(u.name, u.witness), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer cl.Close()
	found, complete := map[string]map[string]int64{u.name: {}, u.witness: {}}, map[ids.TopicPartition]bool{}
	for len(complete) < undeletedPartitions+1 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(x *kgo.Record) {
			if x.Offset+1 >= ends[x.Topic][x.Partition].Offset {
				complete[ids.TopicPartition{Topic: x.Topic, Partition: x.Partition}] = true
			}
			if _, twice := found[x.Topic][string(x.Value)]; twice {
				u.r.violate("undelete: %s is in %s twice", x.Value, x.Topic)
			} else if !x.Attrs.IsControl() {
				found[x.Topic][string(x.Value)] = x.Offset
			}
		})
	}
	return found, ctx.Err()
}
