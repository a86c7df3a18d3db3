package coord

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/gregorbroker/gregor/groupcoord/deliverycoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// recordShares is the address of an Apache Kafka server. If it is set, TestRecordsAreThoseOfKafka
// writes testdata/share-records.txt. The server needs share.coordinator.state.topic.num.partitions=1
// and share.coordinator.snapshot.update.records.per.snapshot=2.
var recordShares = flag.String("record-shares", "", "address of an Apache Kafka to record testdata/share-records.txt from")

const shareRecordsFile = "testdata/share-records.txt"

// shareScript returns requests that make a coordinator write every type of record.
func shareScript(topic ids.TopicID) []*shareOperation {
	key := func(p int32) deliverystate.Key { return deliverystate.Key{Group: "g", TopicID: topic, Partition: p} }
	write := func(p int32, start ids.Offset, batches ...deliverystate.Batch) *shareOperation {
		return &shareOperation{kind: writeShare, key: key(p), state: deliverystate.State{StateEpoch: 1, LeaderEpoch: 3, StartOffset: start, DeliveryCompleteCount: 2, Batches: batches}}
	}
	initialize := func(p int32, start ids.Offset) *shareOperation {
		return &shareOperation{kind: initializeShare, key: key(p), state: deliverystate.State{StateEpoch: 1, StartOffset: start}}
	}
	read := func(p int32) *shareOperation {
		return &shareOperation{kind: readShare, key: key(p), state: deliverystate.State{LeaderEpoch: 3}}
	}
	return []*shareOperation{
		initialize(0, 0), initialize(1, -1), read(0), read(1), read(0),
		write(0, -1, deliverystate.Batch{First: 0, Last: 9, DeliveryState: deliverystate.Available, DeliveryCount: 1}),
		write(1, 5),
		write(0, -1, deliverystate.Batch{First: 3, Last: 4, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}, deliverystate.Batch{First: 12, Last: 12, DeliveryState: deliverystate.Archived, DeliveryCount: 5}),
		write(0, 3, deliverystate.Batch{First: 7, Last: 7, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 2}),
		write(0, 5, deliverystate.Batch{First: 5, Last: 5, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}, deliverystate.Batch{First: 5, Last: 6, DeliveryState: deliverystate.Available, DeliveryCount: 2}),
		{kind: deleteShare, key: key(1)}, {kind: deleteShare, key: key(1)}, initialize(1, 7), read(1),
	}
}

// TestRecordsAreThoseOfKafka sends requests to gregor's coordinator that were also sent to Apache
// Kafka 4.3.1, and compares the records in __share_group_state. Then a second coordinator loads
// Kafka's records. Its responses must equal those of the first coordinator.
func TestRecordsAreThoseOfKafka(t *testing.T) {
	if *recordShares != "" {
		recordShareRecords(t, *recordShares)
	}
	kafka := readShareRecords(t)
	first, _, _, err := staterecords.Shares.Parse(kafka[0].Key, nil)
	if err != nil {
		t.Fatal(err)
	}
	script := shareScript(first.(*staterecords.ShareSnapshotKey).TopicID)
	synctest.Test(t, func(t *testing.T) {
		log := &runtimetest.Log{}
		ours := newShareCoordinator(log)
		defer ours.Close()
		for i, o := range script {
			if _, err := answer(o, ours); err != nil {
				t.Fatalf("request %d: %v", i, err)
			}
		}
		if diff := cmp.Diff(shareRecordTexts(t, kafka), shareRecordTexts(t, log.Records(0))); diff != "" {
			t.Errorf("Kafka's records and ours differ:\n%s", diff)
		}

		theirs := &runtimetest.Log{}
		for _, r := range kafka {
			b := batch.NewBuilder(batch.Options{})
			b.Append(r.Timestamp, r.Key, r.Value, nil)
			v, err := b.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			theirs.AppendRaw(0, v)
		}
		taken := newShareCoordinator(theirs)
		defer taken.Close()
		for _, p := range []int32{0, 1} {
			read := &shareOperation{kind: readShare, key: deliverystate.Key{Group: "g", TopicID: script[0].key.TopicID, Partition: p}, state: deliverystate.State{LeaderEpoch: 3}}
			want, err1 := answer(read, ours)
			got, err2 := answer(read, taken)
			if diff := cmp.Diff(want, got); diff != "" || err1 != nil || err2 != nil || want.StateEpoch != 1 {
				t.Errorf("partition %d: %v, %v\n%s", p, err1, err2, diff)
			}
		}
	})
}

func newShareCoordinator(log *runtimetest.Log) *deliverycoord.Service {
	s := deliverycoord.New(deliverycoord.Options{
		Config: deliverycoord.Config{UpdatesPerSnapshot: 2, ColdInterval: 300_000, PruneInterval: 300_000, WriteTimeout: 5000, LoadBufferBytes: 1 << 20},
		Log:    log, Clock: runtimetest.NewClock(now), Logger: zap.NewNop(),
		StatePartitions: func() int32 { return 1 }, TopicPartitions: func(ids.TopicID) int32 { return 2 },
	})
	log.OnCommit = s.Committed
	s.Lead(0, 1)
	synctest.Wait()
	return s
}

// answer sends a request to a coordinator and waits for the result.
func answer(o *shareOperation, p deliverystate.Persister) (out deliverystate.State, err *kerr.Error) {
	err = kerr.RequestTimedOut
	o.sendTo(p, func(s deliverystate.State, e *kerr.Error) { out, err = s, e })
	synctest.Wait()
	return out, err
}

// shareRecordTexts returns the records as text, without their times. It also decodes each snapshot,
// encodes it again, and checks that the bytes have not changed.
func shareRecordTexts(t *testing.T, list []runtimetest.Record) (out []string) {
	t.Helper()
	for _, r := range list {
		k, v, version, err := staterecords.Shares.Parse(r.Key, r.Value)
		if err != nil {
			t.Fatal(err)
		}
		if s, ok := v.(*staterecords.ShareSnapshotValue); ok {
			if again := s.AppendTo([]byte{0, byte(version)}, version); string(again) != string(r.Value) {
				t.Errorf("%+v is encoded %x, and not %x", s, again, r.Value)
			}
			s.CreateTimestamp, s.WriteTimestamp, s.LogEpochs = 0, 0, nil // Kafka skips that tagged field
		}
		out = append(out, fmt.Sprintf("%T%+v %+v", k, k, v))
	}
	return out
}

func readShareRecords(t *testing.T) (out []runtimetest.Record) {
	t.Helper()
	data, err := os.ReadFile(shareRecordsFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		var r runtimetest.Record
		var value string
		if _, err := fmt.Sscanf(line, "%d %x %s", &r.Timestamp, &r.Key, &value); err != nil {
			t.Fatal(err)
		}
		if value != "-" {
			if r.Value, err = hex.DecodeString(value); err != nil {
				t.Fatal(err)
			}
		}
		out = append(out, r)
	}
	return out
}

// recordShareRecords sends the requests of shareScript to an Apache Kafka, and writes the resulting
// records to the file in testdata.
func recordShareRecords(t *testing.T, addr string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{ids.ShareStateTopic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	made, err := kadm.NewClient(cl).CreateTopic(ctx, 2, 1, nil, "share-records")
	if err != nil {
		t.Fatal(err)
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKeys = 2, []string{deliverystate.Key{Group: "g", TopicID: ids.TopicID(made.ID)}.CoordinatorKey()}
	for code := int16(1); code != 0; time.Sleep(100 * time.Millisecond) {
		resp, err := cl.Broker(1).Request(ctx, find)
		if err != nil {
			t.Fatal(err)
		}
		code = resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode
	}
	for i, o := range shareScript(ids.TopicID(made.ID)) {
		for {
			resp, err := cl.Broker(1).Request(ctx, o.kind.encode("g", []*shareOperation{o}))
			if err != nil {
				t.Fatalf("request %d: %v", i, err)
			}
			res := decodeShare(resp)[ids.TopicIDPartition{Topic: o.key.TopicID, Partition: o.key.Partition}]
			if res.err == nil {
				break
			}
			if !isRetriable(res.err) {
				t.Fatalf("request %d: %v", i, res.err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	var text strings.Builder
	for n := 0; n < 12; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			value := "-"
			if r.Value != nil {
				value = hex.EncodeToString(r.Value)
			}
			fmt.Fprintf(&text, "%d %x %s\n", r.Timestamp.UnixMilli(), r.Key, value)
			n++
		})
	}
	if err := os.WriteFile(shareRecordsFile, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
