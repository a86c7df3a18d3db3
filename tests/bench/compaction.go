package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const compactedRecords, compactedKeys = 3_000_000, 300_000

func ofCompaction() measurement {
	return measurement{name: "backlog-compaction", subject: backlogs, run: onNode(compactBesideWrites), kafka: afterWarmUp, rows: []row{
		shows("s", "compaction of 3 million lz4 records with 300,000 keys, beside 20 writes/s", "s", atMost(.6).times(kafka)),
		shows("cpu_s", "… CPU", "s", atMost(.4).times(kafka)),
		shows("ack_p50_ms", "… these writes: acknowledged, p50", "ms"),
	}}
}

func compactBesideWrites(b *bench, s *node.Server) (figures, error) {
	topic := roundTopics + fmt.Sprint("compacted-", b.run)
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr()), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(64<<10),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	l := &lab{b, s, cl}
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	backoff := []kadm.AlterConfig{{Name: "log.cleaner.backoff.ms", Value: new("50")}}
	if _, err := kadm.NewClient(cl).AlterBrokerConfigs(ctx, backoff); err != nil {
		return nil, err
	}
	if err := l.topic(topic, map[string]string{"cleanup.policy": "compact", lag: frozen}); err != nil {
		return nil, err
	}
	if err := l.writeSealedKeys(ctx, topic); err != nil {
		return nil, err
	}
	liveTopic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	live, err := startLiveLoad(ctx, []string{s.Addr()}, liveTopic, 20)
	if err != nil {
		return nil, err
	}
	defer live.close()
	if _, err := live.during(ctx, time.Second); err != nil { // the clients connect
		return nil, err
	}
	began := time.Now()
	f, err := l.clean(topic)
	if err != nil {
		return nil, err
	}
	acks, err := live.between(ctx, began, time.Now())
	f["ack_p50_ms"], f["ack_max_ms"] = acks["ack_p50_ms"], acks["ack_max_ms"]
	return f, err
}

// writeSealedKeys writes JSON of about 100 bytes with random keys, and then begins a new segment.
func (l *lab) writeSealedKeys(ctx context.Context, topic string) error {
	rnd, first := rand.New(rand.NewPCG(1, 2)), kgo.AbortingFirstErrPromise(l.cl)
	for i := range compactedRecords {
		key := fmt.Append(nil, "account-", rnd.IntN(compactedKeys))
		value := fmt.Appendf(nil, `{"id":%q,"version":%d,"balance":%d,"currency":"EUR","trace":"%x"}`, key, i, rnd.IntN(1e6), rnd.Uint64())
		l.cl.Produce(ctx, &kgo.Record{Key: key, Value: value}, first.Promise())
	}
	if err := errors.Join(first.Err(), l.set(topic, "segment.bytes", fmt.Sprint(32<<20))); err != nil {
		return err
	}
	err := poll(ctx, "a new segment", func() (bool, error) {
		err := l.cl.ProduceSync(ctx, kgo.KeyStringRecord("last", "")).FirstErr()
		_, active := l.segments(topic)
		return active >= compactedRecords, err
	})
	return errors.Join(err, exec.Command("sync").Run())
}
