package commands

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin"
)

// tieredSample unpacks the data folder and the bucket that Apache Kafka 4.4.0 wrote with Aiven's plugin.
func tieredSample(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("tar", "-xzf", "../../../storage/remote/testdata/kafka-4.4.0.tar.gz", "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return dir
}

// tieredCluster is a cluster whose store is a folder.
type tieredCluster struct {
	*proxied
	store string
}

func startTiered(t *testing.T, store string, o rig.Options) tieredCluster {
	o.Properties = rig.WithDefaults(o.Properties, "gregor.remote.storage.url", "file://"+store, "remote.log.manager.task.interval.ms", "100",
		"log.retention.check.interval.ms", "50", "log.initial.task.delay.ms", "0", "rlmm.config.remote.log.metadata.topic.num.partitions", "2")
	return tieredCluster{startProxied(t, o), store}
}

// run runs a command. STORE stands for the URL of the store.
func (c tieredCluster) run(line string) outcome {
	return c.proxied.run(strings.ReplaceAll(line, "STORE", "--store file://"+c.store))
}

// await repeats a command until it succeeds and its output matches.
func (c tieredCluster) await(line, stdout string) {
	c.t.Helper()
	c.settles(strings.ReplaceAll(line, "STORE", "--store file://"+c.store), 0, stdout, ``)
}

// awaitTopic waits until all brokers know a topic.
func (c tieredCluster) awaitTopic(name string) {
	c.await("topic describe "+name, "")
	c.Must(c.WaitInSync(c.t.Context()))
}

// produce writes the numbers in [from, to) to a partition of orders, each in a batch of its own.
func (c tieredCluster) produce(partition int32, from, to int) {
	c.t.Helper()
	cl := c.direct(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := from; i < to; i++ {
		r := &kgo.Record{Topic: "orders", Partition: partition, Value: fmt.Appendf(nil, "%0600d", i), Timestamp: time.Now().Add(-time.Hour)}
		if c.Must(cl.ProduceSync(c.t.Context(), r).FirstErr()); r.Offset != int64(i) {
			c.t.Fatalf("record %d has the offset %d", i, r.Offset)
		}
	}
}

// read returns the first n committed records of partition 0.
func (c tieredCluster) read(topic string, n int) (out []*kgo.Record) {
	c.t.Helper()
	cl := c.direct(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	for len(out) < n {
		out = append(out, cl.PollRecords(ctx, n-len(out)).Records()...)
		c.Must(ctx.Err())
	}
	return out
}

// object returns the file of a topic's segment in partition 0.
func (c tieredCluster) object(topic string, start int, suffix string) string {
	c.t.Helper()
	found, _ := filepath.Glob(filepath.Join(c.store, topic+"-*", "0", fmt.Sprintf("%020d-*%s", start, suffix)))
	if len(found) != 1 {
		c.t.Fatalf("segment %d of %s: %v", start, topic, found)
	}
	return found[0]
}

// forget makes the metadata lose the segments of a topic's partition 0.
func (c tieredCluster) forget(topic string) {
	cl := c.direct(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	found, err := admin.DescribeTopics(c.t.Context(), cl, []string{topic})
	c.Must(err)
	r := catalog.Record{Kind: catalog.PartitionDeleteRecord, State: 2}
	r.Partition.TopicID, r.Partition.Topic = found[topic].TopicID, topic
	c.Must(cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: ids.RemoteMetadataTopic, Partition: catalog.MetadataPartition(r.Partition.Key(), 2), Value: r.AppendTo(nil)}).FirstErr())
}

func TestRestoreFromAClusterThatRunsNeedsAFlag(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	old := startTiered(t, store, rig.Options{Topics: []rig.Topic{{Name: "orders", Partitions: 1,
		Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "1024", "local.retention.bytes": "1"}}}})
	old.produce(0, 0, 3)
	old.await("topic describe orders", `1.34 KB\n`)
	c := startTiered(t, store, rig.Options{})
	c.awaitTopic(ids.RemoteMetadataTopic)
	c.run("restore STORE --execute").want(1, `failed`, `runs and uses this store.*--take-over`)
	c.run("restore STORE --execute --take-over --config internal.segment.bytes=1024").want(0, `restored`, ``)
	c.produce(0, 2, 4)
	c.await("topic describe orders", `2.01 KB\n`)
	old.run("topic delete orders --purge --execute").want(0, `deleted`, ``)
	old.await("check STORE", `the store has 3 segments`)
	c.run("check STORE").want(0, `^nothing is wrong; 1 partitions, 3 remote segments`, ``)
}

func TestRestoreAbortsOpenTransactions(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"", ".indexes"} {
		store := t.TempDir()
		old := startTiered(t, store, rig.Options{Topics: []rig.Topic{{Name: "orders", Partitions: 1,
			Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "1024", "local.retention.bytes": "1"}}}})
		old.transact(kgo.TryCommit, "first") // raises the producer's epoch
		old.transact(kgo.TryAbort, "aborted", "aborted")
		old.await("topic describe orders", `\n0 +1 +1 +1 +0 +5 +3 `)
		old.Must(old.Close())
		code := 0
		if lost != "" {
			code++
			old.Must(os.Remove(old.object("orders", 2, lost)))
		}
		c := startTiered(t, store, rig.Options{Nodes: 2})
		c.awaitTopic(ids.RemoteMetadataTopic)
		c.run("restore STORE --execute --take-over --replicas 2").want(code, `(?s)restored.*\n0 +0 +3 `, `1 transaction, from offset 2 on.* aborted`)
		c.awaitTopic("orders")
		c.transact(kgo.TryCommit, "second") // may have the same producer id
		for range 2 {
			if got := c.read("orders", 2); !bytes.HasPrefix(got[1].Value, []byte("second")) {
				t.Fatalf("offset %d is committed: %.10s", got[1].Offset, got[1].Value)
			}
			leader, err := c.Leader("orders", 0)
			c.Must(errors.Join(err, c.Cluster.Restart([]int{leader}), c.WaitInSync(t.Context())))
		}
	}
}

// transact writes a transaction to orders. Each record fills a segment.
func (c tieredCluster) transact(end kgo.TransactionEndTry, values ...string) {
	c.t.Helper()
	cl := c.direct(kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.Must(cl.BeginTransaction())
	for _, v := range values {
		c.Must(cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, "%-600s", v)}).FirstErr())
	}
	c.Must(cl.EndTransaction(c.t.Context(), end))
}

func TestRestoreInThreeNodes(t *testing.T) {
	t.Parallel()
	store := filepath.Join(tieredSample(t), "bucket", "pre")
	oldDir, newDir := t.TempDir(), t.TempDir()
	old := startTiered(t, store, rig.Options{Dir: oldDir, Topics: []rig.Topic{{Name: "orders", Partitions: 3,
		Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "1024", "local.retention.bytes": "1"}}}})
	old.produce(0, 0, 3)
	old.await("topic describe orders", `1.34 KB\n1 `) // an interrupted copy could leave an orphan
	old.Restart(1)                                    // another leader epoch
	old.produce(0, 3, 6)
	old.produce(1, 0, 3)
	old.await("topic describe orders", `REMOTE\n0 +1 +1 +1 +0 +6 +[45] +\S+ K?B +3.35 KB\n1 +1 +1 +1 +0 +3 +[12] +\S+ K?B +1.34 KB\n2 +1 +1 +1 +0 +0 +0 +0 B +0 B\n`)
	old.closeAndCheck(oldDir)

	c := startTiered(t, store, rig.Options{Nodes: 3, Dir: newDir})
	c.awaitTopic(ids.RemoteMetadataTopic)
	c.run("restore STORE").want(0, `(?s)lz4 .*orders +\S+ +2 +\S+ +possible\n\n.*\n0 +0 +5 +5 +3.35 KB +0 +-\n1 +0 +2 +2 .*plain .*txn +GM5p495zQZaFPLjZdhdMAA `,
		`(?s)set --partitions.*old cluster must not.*Nothing was changed`)
	c.run("topic describe orders").want(1, ``, `UNKNOWN_TOPIC`)
	c.run("restore orders STORE --partitions 3 --execute").want(0, `orders +\S+ +3 +\S+ +restored\n`, `^Cluster `)
	c.run("restore txn STORE --execute -o json").want(0, `^\{"topic":"txn",.*"result":"restored","partitions":\[\{"partition":0,"start":0,"end":408,.*\}\n$`, ``)
	c.awaitTopic("txn")
	c.run("restore orders txn STORE --execute").want(0, `(?s)exists.*exists`, ``)
	if i := slices.IndexFunc(c.read("txn", 200), func(r *kgo.Record) bool { return string(r.Value) == "aborted" }); i >= 0 {
		t.Errorf("record %d is of an aborted transaction", i)
	}
	c.await("topic describe orders", `(?s)local.retention.ms +604800000\n.*retention.ms +-1\n.*\n0 [^\n]* 0 +5 +5 +0 B +3.35 KB\n`)
	c.wantPlannedSize("orders", 0)
	c.proxied.run("kafka-get-offsets.sh --topic orders --time earliest-pending-upload").want(0, `^orders:0:5\norders:1:2\n`, `^$`)

	cl, end := c.direct(), 5
	for _, order := range [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign("orders", 0, order)
		_, err := kadm.NewClient(cl).AlterPartitionAssignments(t.Context(), req)
		c.Must(err)
		for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
			_, err = kadm.NewClient(cl).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
			if leader, _ := c.Leader("orders", 0); leader == int(order[0]) {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("broker %d leads instead of %d: %v", leader, order[0], err)
			}
		}
		c.Must(c.WaitInSync(t.Context()))
		c.produce(0, end, end+1)
		end++
		for i, r := range c.read("orders", end) {
			if r.Offset != int64(i) || string(r.Value) != fmt.Sprintf("%0600d", i) {
				t.Fatalf("from broker %d: offset %d has %.0600s", order[0], r.Offset, bytes.TrimLeft(r.Value, "0"))
			}
		}
	}
	c.produce(2, 0, 1)
	c.run("check STORE --deep").want(0, `^lz4-0: .*restore.* \[orphan\]\nplain-0: .*\n0 places are damaged, 2 orphans; 6 partitions, 11 remote segments, \d+ bytes; every batch read\n$`, `^$`)
	c.closeAndCheck(newDir)
}

// closeAndCheck ends the cluster, and verifies the data folders of its nodes.
func (c tieredCluster) closeAndCheck(dir string) {
	c.t.Helper()
	c.Must(c.Close())
	found, _ := filepath.Glob(filepath.Join(dir, "*", "*", "orders-0"))
	if len(found) != len(c.IDs()) {
		c.t.Fatalf("the folders of the partition are %v", found)
	}
	for _, partition := range found {
		runProgram(c.t, nil, nil, "check", filepath.Dir(partition)).want(0, `^nothing is wrong`, ``)
	}
}

// wantPlannedSize compares the size that the planner and the balancer read for partition 0 of a topic.
func (c tieredCluster) wantPlannedSize(topic string, want int64) {
	cl, disks := c.direct(), map[int32]balance.LogDirs{}
	for _, id := range c.IDs() {
		resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(c.t.Context(), cl.Broker(id))
		c.Must(err)
		disks[int32(id)], err = balance.ReadLogDirs(resp)
		c.Must(err)
	}
	found, err := admin.DescribeTopics(c.t.Context(), cl, []string{topic})
	c.Must(err)
	p := found[topic].Partitions[0]
	if size, known := balance.SizeOf(balance.Key{Topic: topic}, p.Leader, p.ISR, disks); size != want || !known {
		c.t.Errorf("the planner counts %d bytes (known: %v), want %d", size, known, want)
	}
}

func TestRestoreAndCheckWithFaults(t *testing.T) {
	t.Parallel()
	store := filepath.Join(tieredSample(t), "bucket", "pre")
	c := startTiered(t, store, rig.Options{Topics: []rig.Topic{{Name: "lz4"}}})
	c.awaitTopic(ids.RemoteMetadataTopic)
	for line, want := range map[string]string{"restore": "name the store", "restore STORE --partitions 0": "from 1 to", "restore STORE --config remote.storage.enable=false": "stay in remote",
		"check STORE directory": "either directories"} {
		c.run(line).want(2, `^$`, want)
	}
	c.run("restore STORE/none").want(1, `^$`, `none`)
	c.run("restore lz4 absent STORE --execute").want(1, `lz4 .* failed`, `(?s)topic absent: the store has no.*topic lz4: the cluster has another topic of this name`)
	c.run("restore txn STORE --replicas 2 --execute").want(1, `failed`, `INVALID_REPLICATION_FACTOR`)

	c.proxy.Inject(faultproxy.Fault{Key: kmsg.CreateTopics, Change: func(_ kmsg.Request, resp kmsg.Response) { resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID[0]++ }})
	c.run("restore txn STORE --execute").want(1, `failed`, `cannot give a topic its old id`)
	c.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].UnknownTags = kmsg.Tags{}
	}})
	c.run("restore txn STORE --execute").want(1, `failed`, `broker 1: it runs Apache Kafka`)
	if n := c.proxy.Count(kmsg.Produce); n > 0 {
		t.Errorf("runs that were refused have written %d times", n)
	}
	c.proxy.Reset()
	c.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Error: kerr.InvalidRecord}) // the records are written nevertheless
	c.run("restore txn STORE --execute").want(1, `failed`, `topic txn: write to __remote_log_metadata-\d: INVALID_RECORD`)
	c.proxy.Reset()
	c.run("topic describe txn").want(1, ``, `UNKNOWN_TOPIC`)
	c.run("check STORE --topic txn").want(0, `^txn-0: the store keeps 4 segments .*\[kept\]\n0 places are damaged, 1 orphan;`, `^$`)
	c.run("restore txn STORE --execute").want(0, `restored`, ``)
	c.run("check STORE --topic txn").want(0, `^nothing is wrong; 1 partitions, 4 remote segments`, `^$`)

	manifests, _ := filepath.Glob(filepath.Join(store, "plain-*", "0", "*.rsm-manifest"))
	intact, err := os.ReadFile(manifests[1])
	c.Must(err)
	c.Must(os.WriteFile(manifests[1], []byte("{"), 0o600))
	twin := filepath.Join(store, "plain-AAAAAAAAAAAAAAAAAAABAA")
	c.Must(os.CopyFS(twin, os.DirFS(filepath.Dir(filepath.Dir(manifests[0])))))
	for _, name := range manifests {
		text, err := os.ReadFile(name)
		c.Must(err)
		c.Must(os.WriteFile(filepath.Join(twin, "0", filepath.Base(name)), bytes.ReplaceAll(text, []byte("El43O5fKS16WNeg_Cdhznw"), []byte("AAAAAAAAAAAAAAAAAAABAA")), 0o600))
	}
	c.run("restore plain STORE --execute").want(1, `(?s)failed.*failed`, `several topics of this name .* choose one with --id`)
	c.run("restore plain STORE --execute --id El43O5fKS16WNeg_Cdhznw").want(1, `(?s)^[^\n]*\nplain +El43O5fKS16WNeg_Cdhznw [^\n]* restored\n.*\n0 +0 +2000 .* \d+-\d+\n$`, `rsm-manifest`)
	c.Must(os.RemoveAll(twin))
	c.run("check STORE --topic plain").want(1, `^plain-0: offsets \d+ to \d+ are neither .*\[gap\]\nplain-0: the metadata does not know .*\[orphan\]\n1 place is damaged, 1 orphan;`, `damaged`)
	c.Must(os.WriteFile(manifests[1], intact, 0o600))
	c.run("restore plain STORE").want(0, `possible`, `^Nothing was changed`)
	c.run("restore plain STORE --execute").want(0, `restored`, `^Cluster [^\n]*\n$`)
	c.run("check STORE --topic plain").want(0, `^nothing is wrong`, `^$`)
	c.await("consume plain --from 500 -n 1", `^000500 `)

	c.run("topic delete "+ids.RemoteMetadataTopic).want(1, ``, `first delete these topics`)
	c.forget("plain")
	c.forget("txn")
	c.await("restore plain txn STORE", `(?s)possible.*possible`)
	c.run("restore plain txn STORE --execute").want(0, `(?s)restored.*restored`, ``)
	c.await("consume plain -n 1", `^000000 `)

	c.Must(os.Remove(c.object("txn", 0, ".indexes")))
	c.Must(os.Truncate(c.object("txn", 102, ".log"), 10))
	changed, err := os.ReadFile(c.object("txn", 204, ".log"))
	c.Must(err)
	changed[len(changed)/2]++
	c.Must(os.WriteFile(c.object("txn", 204, ".log"), changed, 0o600))
	c.run("check STORE --topic txn").want(1, `^txn-0: offsets 0 to 101: .*\[missing\]\ntxn-0: offsets 102 to 203: .*it has 10 bytes.*\[damaged\]\n2 places`, ``)
	c.run("check STORE --topic txn --deep -o json").want(1, `\{"kind":"damaged","topic":"txn","topicId":"GM5p495zQZaFPLjZdhdMAA","partition":0,"offset":204,.*\n\{.*"damaged":3,"orphans":0\}\n$`, ``)
	c.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Error: kerr.TopicAuthorizationFailed})
	c.run("check STORE").want(2, `^$`, `read __remote_log_metadata: .*TOPIC_AUTHORIZATION_FAILED`)
}

func TestChoosingATopicIDNeedsAlterOnTheCluster(t *testing.T) {
	t.Parallel()
	acls := []rig.ACL{{User: "*", Operation: "All", Resource: "Topic", Name: "*"},
		{User: "*", Operation: "DescribeConfigs", Resource: "Topic", Name: ids.RemoteMetadataTopic, Deny: true}}
	for _, op := range []string{"Create", "Describe", "DescribeConfigs"} {
		acls = append(acls, rig.ACL{User: "*", Operation: op, Resource: "Cluster"})
	}
	c := startTiered(t, filepath.Join(tieredSample(t), "bucket", "pre"), rig.Options{ACLs: acls})
	c.Must(c.WaitInSync(t.Context()))
	c.run("restore txn STORE --execute").want(1, `failed`, `topic txn: CLUSTER_AUTHORIZATION_FAILED`)
	c.run("topic create other").want(0, `created`, ``)
	c.await("check STORE", `orphan`)
}

// The sum is that of the output of kafka-dump-log 4.4.0 for the same files, without the lines that name them.
func TestFilesOfATieredBroker(t *testing.T) {
	t.Parallel()
	data := filepath.Join(tieredSample(t), "data")
	runProgram(t, nil, nil, "check", data).want(0, `(?m)^nothing is wrong`, ``)
	runProgram(t, nil, nil, "dump", "--records", filepath.Join(data, "__remote_log_metadata-3")).want(0,
		`type=RemoteLogSegmentMetadata state=COPY_SEGMENT_STARTED topic=txn topicId=GM5p495zQZaFPLjZdhdMAA partition=0 segmentId=cxhP6NmtTLKcPA9XNICqQA startOffset=0 endOffset=101 `, ``)
	files, _ := filepath.Glob(filepath.Join(data, "__remote_log_metadata-*", "*.log"))
	out := runProgram(t, nil, nil, "kafka-dump-log.sh", "--remote-log-metadata-decoder", "--files", strings.Join(files, ",")).want(0, ``, `^$`).stdout
	out = regexp.MustCompile(`(?m)^(Dumping .*|.* is empty\.)\n`).ReplaceAllString(out, "")
	if sum := fmt.Sprintf("%x", sha256.Sum256([]byte(out))); !strings.HasPrefix(sum, "bb1e43ab6a5e9982") {
		t.Errorf("sum %s of\n%.3000s", sum, out)
	}
}
