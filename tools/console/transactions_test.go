package console_test

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/txn"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console"
)

func beginTransaction(t *testing.T, cl *kgo.Client, topic string) {
	t.Helper()
	if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic}, &kgo.Record{Topic: topic}).FirstErr()); err != nil {
		t.Fatal(err)
	}
}

// hangTransaction writes a transactional batch that the coordinator does not know of, and returns its producer.
func hangTransaction(t *testing.T, c *gregortest.Cluster, id, topic string) int64 {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11) // later versions add the partition to the transaction
	cl := kafkaClient(t, c, "root", kgo.TransactionalID(id), kgo.MaxVersions(versions))
	producer, epoch, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{Magic: 2, Attributes: 0x10, FirstTimestamp: now, MaxTimestamp: now, ProducerID: producer, ProducerEpoch: epoch,
		NumRecords: 1, Records: (&kmsg.Record{Length: 6}).AppendTo(nil)}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &id, -1, 60_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	waitUntil(t, "the hanging batch", func() bool {
		resp, err := req.RequestWith(t.Context(), cl.Broker(1))
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return producer
}

func TestTransactions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Users: []gregortest.User{{Name: "root", Super: true}, {Name: "guest"}, {Name: "viewer"}},
		ACLs:       []gregortest.ACL{{User: "viewer", Operation: "Describe", Resource: "TransactionalId", Name: "*"}},
		Topics:     []gregortest.Topic{{Name: "orders", Partitions: 1}, {Name: "stuck", Partitions: 1}},
		Properties: map[string]string{"transaction.partition.verification.enable": "false"}})
	b, cl, id := open(t, c, "root"), kafkaClient(t, c, "root"), "z"+markup
	b.get("/transactions").has("No transactions", "No transaction hangs")
	b.get("/transactions/abort").is(http.StatusBadRequest)

	producer := kafkaClient(t, c, "root", kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	beginTransaction(t, producer, "orders")
	hanging := strconv.FormatInt(hangTransaction(t, c, "lost", "stuck"), 10)
	list := b.await("/transactions", "Open transactions 1", "10 min orders-0 holds back 2 offsets", "stuck-0 holds back 1 offset", "Empty")
	if text := list.text(); strings.Index(text, id) > strings.Index(text, "lost") {
		t.Errorf("the open transaction is not the first:\n%s", text)
	}
	b.await("/transactions?q=orders", id).lacks("Empty")
	b.get("/transactions/abort?id=unknown").is(http.StatusNotFound)
	b.get("/transactions/abort?id=lost").has("its state is Empty").offersNothing()
	open(t, c, "guest").get("/transactions").lacks(id, "stuck")
	openWith(t, console.Options{Connection: connection(t, c, "root"), ReadOnly: true}).await("/transactions", id, "stuck-0").lacks("Abort")
	abort := "/transactions/abort?id=" + url.QueryEscape(id)
	open(t, c, "viewer").get(abort).finish("confirm", id).has("Failed", "WRITE on the transactional id")

	outdated := list.inRow(id).click("Abort").has("orders-0 2", "The producer is fenced")
	before, _ := txn.Describe(t.Context(), cl, id)
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if err := c.AdvanceClock(time.Second); err != nil { // transactions differ by their start, in ms
		t.Fatal(err)
	}
	beginTransaction(t, producer, "orders")
	outdated.finish("confirm", id).has("Failed", "nothing was changed", "a newer one is open")
	command := cli.TxnCommand() // the command checks again, just before it aborts
	command.SetArgs([]string{"abort", id, "--started-ms", strconv.FormatInt(before[0].StartedMs, 10)})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	if err := command.ExecuteContext(cli.WithConnection(t.Context(), connection(t, c, "root"))); err == nil || !strings.Contains(err.Error(), "a newer one is open") {
		t.Error("--started-ms of an earlier transaction:", err)
	}
	if now, err := txn.Describe(t.Context(), cl, id); len(now) != 1 || now[0].State != "Ongoing" || now[0].StartedMs == before[0].StartedMs {
		t.Fatalf("the newer transaction is %+v, %v", now, err)
	}
	b.get(abort).finish("confirm", id).has("Done", "its producer is fenced")
	if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the producer has committed an aborted transaction")
	}

	list.inRow("stuck-0").click("Abort").has("stuck-0 1", "not fenced").finish("confirm", hanging).has("Done", "in stuck-0 is aborted")
	b.await("/transactions", "Open transactions 0", "No transaction hangs")
	b.get("/transactions/abort-hanging?producer=" + hanging).has("Nothing to do").offersNothing()
}
