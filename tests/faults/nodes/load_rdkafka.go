package nodes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const rdkafkaWorkload = "librdkafka"

// startRdkafka writes with the habits of librdkafka. The first producer of each kind has its default timeouts, and the
// others give up their connections sooner.
func startRdkafka(r *run) (func() error, error) {
	valueBytes := min(r.size[recordBytes], smallValue)
	plain, err := r.newStreamOf("rdkafka", r.size[brokers], valueBytes)
	if err != nil {
		return nil, err
	}
	txns, err := r.newStreamOf("rdkafka-transactions", r.size[brokers], valueBytes)
	if err != nil {
		return nil, err
	}
	lists := make([][]history.Transaction, 7)
	for i := range lists {
		timeout, name := r.timeout, fmt.Sprint("librdkafka-", i)
		if i == 0 && r.size.on(virtual) {
			timeout = socketTimeout
		}
		if i < 2 {
			writeLikeRdkafka(plain.newProducer(name, load.Idempotent), name, timeout)
		}
		transactLikeRdkafka(txns.newProducer(name, load.Idempotent), name, timeout, &lists[i])
	}
	return func() error {
		var all []history.Transaction
		for _, list := range lists {
			all = append(all, list...)
		}
		_, err := txns.judgeTransactions(all)
		return err
	}, nil
}

// busyTime is the time after the beginning of a fault in which the idempotent producers always have batches in flight.
const busyTime = 2 * time.Second

// writeLikeRdkafka starts an idempotent producer. With the default timeouts it writes to one partition, so that it has one
// connection, and its pauses are measured.
func writeLikeRdkafka(p *producer, name string, timeout time.Duration) {
	r, partitions := p.r, int32(len(p.parts))
	acks := r.watch(&progress{name: "the writes of " + name})
	r.write(func(writing context.Context) {
		ctx, cancel := context.WithCancel(r.reading)
		defer cancel()
		k := newRdkafka(ctx, p, name, timeout)
		defer k.close()
		k.onAck = func(s history.Send) {
			acks.mark(s.Invoked)
			if timeout == socketTimeout {
				r.notePause(time.Duration(s.Completed-s.Invoked) * time.Microsecond)
			}
		}
		if timeout == socketTimeout {
			partitions = 1
		}
		for ok := k.initProducer(); ok && writing.Err() == nil; {
			if partition := p.rnd.Int32N(partitions); len(k.outbox[partition].batches) < 2*maxInFlight {
				k.produce(partition, 1)
			}
			pause := r.restTime(tick)
			if r.now()-r.struckAt.Load() < busyTime.Microseconds() {
				pause = tick / 4
			}
			struckAt := r.struckAt.Load()
			for left := pause; ok && left > 0 && r.struckAt.Load() == struckAt; left -= busyTime / 10 {
				ok = k.runFor(min(left, busyTime/10), nil)
			}
		}
		k.runUntil(k.isFlushed)
		r.unexpected(name, k.fatal)
	})
}

// transactLikeRdkafka starts a transactional producer, which begins again with a new client after the fatal errors that librdkafka has too.
func transactLikeRdkafka(p *producer, name string, timeout time.Duration, list *[]history.Transaction) {
	r := p.r
	commits := r.watch(&progress{name: "the commits of " + name, controller: true})
	session := func(writing context.Context) {
		ctx, cancel := context.WithCancel(r.reading)
		defer cancel()
		k := newRdkafka(ctx, p, name, timeout)
		defer k.close()
		k.txnID = &name
		begun, aborts := time.Now(), 0
		for ok := k.initProducer(); ok && writing.Err() == nil; ok = ok && k.runFor(r.restTime(tick/4), nil) {
			begun = time.Now()
			txn := history.Transaction{Outcome: history.Failed}
			ok = k.transact(&txn, aborts < 3) // more aborts would look like a client that stands still
			*list = append(*list, txn)
			if aborts++; txn.Outcome == history.OK {
				commits.mark(r.at(begun))
				aborts = 0
			}
		}
		fenced := errors.Is(k.fatal, kerr.ProducerFenced) || errors.Is(k.fatal, kerr.InvalidProducerEpoch)
		timedOut := fenced && time.Since(begun) >= transactionTimeout
		abortedNothing := errors.Is(k.fatal, kerr.InvalidTxnState) && !k.txn.isOpen // the coordinator cannot tell it from an abort after a commit
		if !timedOut && !abortedNothing {
			r.unexpected(name, k.fatal)
		}
	}
	r.write(func(writing context.Context) {
		for ; writing.Err() == nil; r.pause(writing, tick) {
			session(writing)
		}
	})
}

// transact runs one transaction, and reports whether the client goes on. The application may abort after any record, and
// does so if its records are not acknowledged in time.
func (k *rdkafka) transact(txn *history.Transaction, mayGiveUp bool) bool {
	r := k.r
	k.begin()
	for range 1 + k.rnd.IntN(4) {
		txn.Values = append(txn.Values, k.produce(k.rnd.Int32N(int32(len(k.parts))), 1+k.rnd.IntN(4)/3)...)
		k.step()
		if mayGiveUp && k.rnd.IntN(4) == 0 {
			return k.abort()
		}
		k.runFor(time.Duration(k.rnd.Int64N(int64(r.stretched(tick)))), nil)
	}
	if !k.flush(r.timeout / 2) {
		return k.abort()
	}
	txn.Outcome = history.Unknown
	if !k.end(true) {
		return false
	}
	txn.Outcome = history.OK
	return true
}
