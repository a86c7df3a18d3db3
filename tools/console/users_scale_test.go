package console_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

const scaleEntries = 5000

// logMedian waits for a page, and logs the median time of three requests. The time includes the page's regions.
func logMedian(t *testing.T, b *browser, path string, texts ...string) {
	b.await(path, texts...)
	var times []time.Duration
	for range 3 {
		began := time.Now()
		b.get(path).has(texts...)
		times = append(times, time.Since(began).Round(time.Millisecond))
	}
	t.Logf("%s: median %v of %v", path, slices.Sorted(slices.Values(times))[1], times)
}

func TestScaleListsOfAccessAndTransactions(t *testing.T) {
	slow.Scale(t)
	c := startCluster(t, gregortest.ClusterOptions{Users: []gregortest.User{{Name: "root", Super: true}}, Topics: []gregortest.Topic{{Name: "orders", Partitions: 1}}})
	b, cl := open(t, c, "root"), kafkaClient(t, c, "root")
	users, quotas := kmsg.NewPtrAlterUserSCRAMCredentialsRequest(), kmsg.NewPtrAlterClientQuotasRequest()
	var entries []kmsg.CreateACLsRequestCreation
	var producers sync.WaitGroup
	for i := range scaleEntries {
		name := fmt.Sprintf("app-%04d", i)
		users.Upsertions = append(users.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: name, Mechanism: 1, Iterations: 4096,
			Salt: []byte(name), SaltedPassword: make([]byte, 32)})
		quotas.Entries = append(quotas.Entries, kmsg.AlterClientQuotasRequestEntry{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}},
			Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: float64(1000 + i)}}})
		entries = append(entries, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, Principal: "User:" + name, Host: "*",
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow})
		producers.Go(func() {
			for t.Context().Err() == nil {
				init := kmsg.NewPtrInitProducerIDRequest()
				init.TransactionalID, init.TransactionTimeoutMillis = &name, 600_000
				if got, err := init.RequestWith(t.Context(), cl); err == nil && got.ErrorCode == 0 {
					add := kmsg.NewPtrAddPartitionsToTxnRequest()
					add.TransactionalID, add.ProducerID, add.ProducerEpoch = name, got.ProducerID, got.ProducerEpoch
					add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}}
					_, _ = add.RequestWith(t.Context(), cl) // the page counts the open transactions
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	producers.Wait()
	for _, req := range []kmsg.Request{users, quotas} {
		if _, err := cl.Request(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	if err := acl.Add(t.Context(), cl, entries); err != nil {
		t.Fatal(err)
	}
	logMedian(t, b, "/users", "of 5,001")
	for _, path := range []string{"/acls", "/acls?q=app+read&sort=-principal", "/quotas", "/quotas?q=app&sort=-producer_byte_rate"} {
		logMedian(t, b, path, "of 5,000")
	}
	logMedian(t, b, "/transactions", "of 5,000", "Open transactions 5,000")
}

func TestScaleListOfMoves(t *testing.T) {
	slow.Scale(t)
	var topics []gregortest.Topic
	targets := map[moves.Key][]int32{}
	for i := range scaleEntries {
		topics = append(topics, gregortest.Topic{Name: fmt.Sprintf("topic-%04d", i), Partitions: 1, Replicas: 1})
		targets[moves.Key{Topic: topics[i].Name}] = []int32{1, 2}
	}
	c := startCluster(t, gregortest.ClusterOptions{Topics: topics})
	if id, err := c.AddBroker(); err != nil || c.Kill(id) != nil || c.WaitInSync(t.Context()) != nil { // moves to it cannot end
		t.Fatal("no second broker that is down:", err)
	}
	if refused, err := moves.Reassign(t.Context(), kafkaClient(t, c, "").Broker(1), targets, false); err != nil || len(refused) > 0 {
		t.Fatal(len(refused), err)
	}
	logMedian(t, open(t, c, ""), "/moves", "of 5,000", "Stuck")
}
