package doctor

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin"
)

// scenarios produce each state in a cluster. A scenario fails unless doctor has found all of its states.
var scenarios = map[string]struct {
	run    func(*examined)
	states []State
}{
	"busy":         {busyCluster, nil},
	"brokers":      {brokersStop, []State{BrokerFenced, NoLeader, UnderReplicated, UnderMinISR, MoveStuck, ThrottleForgotten, FewReplicas}},
	"controllers":  {controllersStop, []State{ClocksDiffer, ControllerBehind, NoController}},
	"votes":        {controllersLoseVotes, []State{ControllerWithoutVote, ControllerBehind}},
	"histories":    {oldControllerReturns, []State{HistoriesDiffer, NoController, NoConnection}},
	"disks":        {disksFail, []State{DiskFull, DiskFailed, NoLeader}},
	"certificates": {certificatesEnd, []State{CertificateExpires, NodeRefused, AdvertisedAddress, NoConnection}},
	"offsets":      {tooFewBrokers, []State{NoOffsetsTopic}},
	"transactions": {transactionsBlock, []State{TransactionStuck, TransactionHanging}},
	"markers":      {markersWait, []State{TransactionStuck, NodeUnreachable}},
	"racks":        {racksFail, []State{RackAtRisk, RackCut, RackDown, BrokerFenced}},
	"links":        {linkFails, []State{BrokerImpaired, NodeUnreachable}},
	"client state": {groupsPileUp, []State{ClientStateGrows, ClientStateFull}},
	"replies":      {repliesPileUp, []State{RepliesUnread}},
	"strays":       {unknownFolder, []State{DataSetAside}},
	"damaged":      {fileDamaged, []State{RecordsDamaged}},
	"missing":      {filesRemoved, []State{RecordsMissing}},
	"letters":      {lettersWait, []State{DeadLettersWait}},
	"queue":        {queueStandsStill, []State{QueueStandsStill, JobsExpire}},
	"failing":      {jobsKeepFailing, []State{JobsKeepFailing}},
	"failed":       {letterWaits, []State{JobsFailed}},
	"discarded":    {jobIsDiscarded, []State{JobsDiscarded}},
	"locks":        {locksExpire, []State{LocksExpire}},
	"worker":       {workerHangs, []State{WorkerHangs}},
	"poll":         {pollOutlastsLocks, []State{LocksExpire}},
	"group":        {groupStalls, []State{GroupStalled, ClocksDiffer}},
	"retention":    {groupsMissRecords, []State{GroupLosesRecords}},
	"streams":      {streamsGroups, []State{StreamsNotReady, StreamsNoStandbys}},
	"store":        {storeFails, []State{StoreFailing, CopyBehind, NoStore}},
	"two stores":   {storesDiffer, []State{StoresDiffer, RemoteGap}},
	"lost topic":   {topicIsLost, []State{RemoteKept}},
	"schemas":      {schemasAreEndangered, []State{SchemasAtRisk, SchemasSkipped, RegistryBehind}},
	"lost schemas": {schemasAreLost, []State{SchemasLost, RegistryCannotWrite, NoOffsetsTopic}},
	"no registry":  {registryIsMissing, []State{NoRegistry, RegistrySilent}},
	"restore":      {restoreEnds, []State{RestoreUnfinished}},
	"mirror":       {mirrorFails, []State{MirrorSilent, MirrorStopped, MirrorBehind, MirrorSplit, SwitchUnfinished}},
	"settings":     {settingsDisagree, []State{SettingsDiffer, SettingOverridden, FewReplicas}},
	"restriction":  {restrictionIsIgnored, []State{RestrictionIgnored}},
	"followers":    {followersAreCut, []State{NodeUnreachable}},
	"denied":       {nodeIsDenied, []State{NodeRefused, WorkStalled}},
	"clients":      {clientsAreCareless, habitStates},
	"answers":      {changedAnswers, []State{DiskNearlyFull, OldBroker, FeatureTooNew}},
}

func TestStates(t *testing.T) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			p := &examined{T: t, ctx: ctx, dialer: &conn.Dialer{Timeout: time.Minute}, found: map[State]bool{}}
			s.run(p)
			if got := slices.Sorted(maps.Keys(p.found)); !slices.Equal(got, slices.Sorted(slices.Values(s.states))) {
				t.Errorf("found %v, want %v", got, s.states)
			}
		})
	}
}

func TestPageAndCodeHaveTheSameStates(t *testing.T) {
	statesIn := func(file, from, to, pattern string) (out []State) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, part, _ := strings.Cut(string(text), from)
		part, _, _ = strings.Cut(part, to)
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(part, -1) {
			out = append(out, State(m[1]))
		}
		return slices.Sorted(slices.Values(out))
	}
	var produced []State
	for _, s := range scenarios {
		produced = append(produced, s.states...)
	}
	produced = slices.Compact(slices.Sorted(slices.Values(produced)))
	page := statesIn("../../../docs/reference/doctor.md", "## What doctor finds", "\n## ", "\n\\| `([^`]+)` \\|")
	code := statesIn("doctor.go", "const (", "\n)", `State = "(.+)"`)
	if !slices.Equal(page, code) || !slices.Equal(code, produced) {
		t.Errorf("the states differ:\npage      %v\ncode      %v\nscenarios %v", page, code, produced)
	}
	if listed := slices.Sorted(slices.Values(allStates)); !slices.Equal(listed, code) {
		t.Errorf("the states differ:\nallStates %v\nconstants %v", listed, code)
	}
}

// examined is a cluster with what doctor has found in it.
type examined struct {
	*testing.T
	ctx     context.Context
	c       *gregortest.Cluster
	cl      *kgo.Client
	address string
	dialer  *conn.Dialer
	later   time.Duration // is added to the time of doctor
	found   map[State]bool
}

func (p *examined) start(o gregortest.ClusterOptions) {
	var err error
	o.InMemory = o.Dir == ""
	p.c, err = gregortest.StartCluster(p.ctx, o)
	p.must(err)
	p.Cleanup(func() { _ = p.c.Close() })
	p.address = p.c.Addr(1)
	p.cl = p.client()
}

func (p *examined) client(options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(p.address), kgo.MetadataMinAge(20*time.Millisecond), kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(3000), kgo.UnknownTopicRetries(-1))...)
	p.must(err)
	p.Cleanup(cl.Close)
	return cl
}

func (p *examined) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *examined) eventually(try func() error) {
	p.Helper()
	for err := try(); err != nil; {
		time.Sleep(50 * time.Millisecond)
		if next := try(); p.ctx.Err() == nil {
			err = next
		} else {
			p.Fatal(err)
		}
	}
}

func (p *examined) examine() *Report {
	return examineAt(p.ctx, p.dialer, []string{p.address}, func(int) {}, time.Now().Add(p.later))
}

// has waits until doctor finds exactly these states, and its lines match the pattern.
func (p *examined) has(pattern string, states ...State) {
	p.Helper()
	p.eventually(func() error {
		r := p.examine()
		var got []State
		for _, f := range r.Findings {
			got = append(got, f.State)
		}
		slices.Sort(got)
		if text := fmt.Sprint(r.Findings); !slices.Equal(slices.Compact(got), slices.Sorted(slices.Values(states))) ||
			!regexp.MustCompile(pattern).MatchString(text) || len(states) == 0 && len(r.Failed) > 0 {
			return fmt.Errorf("want %v and %s, got %s and the errors %v", states, pattern, text, r.Failed)
		}
		return nil
	})
	for _, s := range states {
		p.found[s] = true
	}
}

// run repeats a command until it succeeds, and returns its output.
func (p *examined) run(command func() *cobra.Command, line string) string {
	p.Helper()
	var out bytes.Buffer
	p.eventually(func() error {
		cmd := command()
		out.Reset()
		cmd.SetArgs(append(strings.Fields(line), "-b", p.address))
		cmd.SetOut(&out)
		cmd.SetErr(&bytes.Buffer{})
		return cmd.ExecuteContext(p.ctx)
	})
	return out.String()
}

func (p *examined) produce(cl *kgo.Client, topic string, bytes int) {
	p.Helper()
	p.must(cl.ProduceSync(p.ctx, &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr())
}

func (p *examined) create(topic, minInSync string, replicas ...int32) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: &minInSync}}}}
	resp, err := req.RequestWith(p.ctx, p.cl)
	p.must(err)
	p.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

func (p *examined) move(topic string, replicas ...int32) {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, replicas)
	resp, err := kadm.NewClient(p.cl).AlterPartitionAssignments(p.ctx, req)
	p.must(err)
	p.must(resp.Error())
}

// Transactions begin and end all the time, and a group reads them.
func busyCluster(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 3, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 3}}})
	ctx, stop := context.WithCancel(p.ctx)
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	for i := range 2 {
		cl := p.client(kgo.TransactionalID(fmt.Sprint("writer", i)), kgo.TransactionTimeout(10*time.Minute))
		transact := func() error {
			if err := cl.BeginTransaction(); err != nil {
				return err
			}
			cl.ProduceSync(p.ctx, &kgo.Record{Topic: "t"})
			return cl.EndTransaction(p.ctx, i == 0)
		}
		p.must(transact())
		working.Go(func() {
			for ctx.Err() == nil && transact() == nil {
				time.Sleep(time.Millisecond)
			}
		})
	}
	p.must(p.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx).Err())
	p.must(p.c.WaitInSync(p.ctx))
	p.has("")
	for range 20 {
		if r := p.examine(); len(r.Findings) > 0 {
			p.Fatal(r.Findings)
		}
	}
}

func brokersStop(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 3, Controllers: 1, Properties: map[string]string{"offsets.topic.replication.factor": "1"}})
	p.create("moving", "2", 1) // it accepts writes, because it has fewer replicas than min.insync.replicas
	p.run(ConfigCommand, "set topic moving leader.replication.throttled.replicas=0:1 follower.replication.throttled.replicas=*")
	p.has("", FewReplicas)
	p.run(ConfigCommand, "set broker leader.replication.throttled.rate=1 follower.replication.throttled.rate=1")
	p.has(`1 topic \(moving\) .* 3 brokers \(1, 2, 3\)`, ThrottleForgotten, FewReplicas)

	cl := p.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 8 {
		p.produce(cl, "moving", 900_000)
	}
	p.run(ConfigCommand, "set topic moving min.insync.replicas=1")
	p.move("moving", 3)
	p.has("")
	if moves, err := kadm.NewClient(p.cl).ListPartitionReassignments(p.ctx, kadm.TopicsSet{"moving": {0: {}}}); err != nil || len(moves) != 1 {
		p.Fatalf("the move has ended: %v, %v", moves, err)
	}
	p.must(p.c.Stop(3))
	p.has(`reassignment of 1 partition \(moving\) .*: 3\.`, BrokerFenced, MoveStuck)

	p.create("lenient", "1", 1, 2)
	p.create("strict", "3", 1, 2)
	p.create("single", "1", 2)
	p.create("short", "2", 1)
	p.has("topic short", BrokerFenced, MoveStuck, FewReplicas)
	p.must(p.c.Stop(2))
	p.has(`leads 1 partition \(single\).* sync in 2 partitions \(lenient, strict\).*: 2\..*REPLICAS from 1 partition \(strict\)`,
		BrokerFenced, MoveStuck, NoLeader, UnderReplicated, UnderMinISR)
	text := Examine(p.ctx, p.dialer, []string{p.address, p.c.Addr(3)}, func(int) {}).String()
	for _, cause := range []string{`broker 2: .*\n  .*no-leader]\n  .*strict\)\. .under-replicated]\n  .*under-min-isr]`, `broker 3: .*\n  .*no-connection]\n  .*move-stuck]`} {
		if !regexp.MustCompile(cause).MatchString(text) {
			p.Errorf("want %s in:\n%s", cause, text)
		}
	}
}

func controllersStop(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 1, Controllers: 3})
	p.has("")
	p.must(p.c.Stop(4))
	p.must(p.c.AdvanceClock(time.Hour))
	p.has(`this machine's by (1h|59m).*controller 4: it does not follow`, ClocksDiffer, ControllerBehind)
	p.must(p.c.Kill(2, 3))
	p.dialer.Timeout = time.Second
	p.has("", NoController)
}

func disksFail(p *examined) {
	p.start(gregortest.ClusterOptions{LogDirs: 2, Topics: []gregortest.Topic{{Name: "t", Partitions: 2}}})
	p.has("")
	disk := gregortest.Disk{Node: 1, LogDir: 2}
	p.must(p.c.FillDisk(disk))
	p.has(`broker 1: .* is full \(0 B of `, DiskFull)
	p.must(p.c.RepairDisk(disk))
	p.has("")
	p.must(p.c.FailDisk(disk))
	p.has(`has failed`, DiskFailed, NoLeader)
}

func certificatesEnd(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 2, Controllers: 1, TLS: true})
	p.has("the port expects TLS", NoConnection)
	p.dialer.Security = &conn.Security{ClientTLS: func(host string) *tls.Config {
		c := p.c.TLSConfig()
		c.ServerName = host
		return c
	}}
	p.has("")
	v, err := connect(p.ctx, p.dialer, p.address)
	p.must(err)
	v.nc.Close()
	left := time.Until(v.certificates[0].NotAfter)
	p.later = left - 15*24*time.Hour
	p.has("")
	p.later = left - 3*24*time.Hour
	p.has("broker 1: its certificate expires in 3 days", CertificateExpires)
	p.later = 0
	p.must(p.c.SetCertificate(2, gregortest.WrongHostCertificate))
	p.has("broker 2 advertises .* is for wrong-host.invalid", AdvertisedAddress, NodeRefused)
}

func tooFewBrokers(p *examined) {
	p.start(gregortest.ClusterOptions{Properties: map[string]string{"offsets.topic.replication.factor": "2"}})
	p.has("is 2, but only 1 broker can", NoOffsetsTopic)
	_, err := p.c.AddBroker()
	p.must(err)
	p.has("")
	p.run(ConfigCommand, "set broker 2 cordoned.log.dirs=*")
	p.has("only 1 broker can", NoOffsetsTopic)
}

func transactionsBlock(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}, Properties: map[string]string{"transaction.partition.verification.enable": "false"}})
	cl := p.client(kgo.TransactionalID("idle\n"), kgo.TransactionTimeout(10*time.Minute))
	p.must(cl.BeginTransaction())
	p.produce(cl, "t", 1)
	p.has("")
	p.later = 2 * time.Minute
	p.has(`transactional id idle\\n: its transaction has been open for .* in t-0`, TransactionStuck)
	p.must(cl.EndTransaction(p.ctx, kgo.TryCommit))
	p.has("")

	p.later = 0
	known := p.hang(new("known"))
	p.has(fmt.Sprintf("abort --hanging %d'", known), TransactionHanging)
	if got := p.run(TxnCommand, "list"); !regexp.MustCompile(`BACK\nknown +Hanging .* t-0:1\n`).MatchString(got) {
		p.Error(got)
	}
	if got, want := p.run(TxnCommand, fmt.Sprint("abort --execute --hanging ", known)), fmt.Sprintf("producer %d: the hanging transaction in t-0 is aborted\n", known); got != want {
		p.Errorf("%q, want %q", got, want)
	}
	stable, err := kadm.NewClient(p.cl).ListCommittedOffsets(p.ctx, "t")
	if p.must(err); stable["t"][0].Offset != 4 { // two records and two markers
		p.Errorf("the last stable offset is %+v", stable)
	}

	unknown := p.hang(nil)
	p.has("") // a running transaction of an id that the client may not describe would look the same
	p.later = 16 * time.Minute
	p.has(fmt.Sprintf("producer %d: ", unknown), TransactionHanging)
}

// hang writes a transactional record without its coordinator, and returns the producer's id. Old versions of Produce
// do not add the partition to the transaction.
func (p *examined) hang(id *string) int64 {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 9)
	cl, init := p.client(kgo.MaxVersions(versions)), kmsg.NewPtrInitProducerIDRequest()
	init.TransactionalID, init.TransactionTimeoutMillis = id, 60_000
	var producer *kmsg.InitProducerIDResponse
	p.eventually(func() (err error) {
		if producer, err = init.RequestWith(p.ctx, cl); err != nil {
			return err
		}
		return kerr.ErrorForCode(producer.ErrorCode)
	})
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: producer.ProducerID, Epoch: producer.ProducerEpoch}, Transactional: true})
	b.Append(time.Now().UnixMilli(), nil, nil, nil)
	records, err := b.Bytes()
	p.must(err)
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks = new("known"), -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}
	resp, err := req.RequestWith(p.ctx, cl.Broker(1))
	p.must(err)
	p.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return producer.ProducerID
}

func queueStandsStill(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t --order partition --block-key --delivery-limit 2 --retry-delay 0")
	p.produce(p.cl, "t", 1)
	cl := p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
	for range 2 {
		cl.PollFetches(p.ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckRelease) })
		p.must(cl.FlushAcks(p.ctx))
	}
	p.has("1 job at the delivery limit blocks its key", QueueStandsStill)
	p.run(ConfigCommand, "set topic t retention.bytes=10 --execute")
	p.has("80% of retention.bytes=10", QueueStandsStill, JobsExpire)
}

func jobsKeepFailing(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t --retry-delay 0")
	for range 5 {
		p.produce(p.cl, "t", 1)
	}
	cl := p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
	for failures := 0; failures < 10; {
		fetches := cl.PollFetches(p.ctx)
		p.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckRelease) })
		p.must(cl.FlushAcks(p.ctx))
		failures += fetches.NumRecords()
	}
	p.has("gregor share pause g", JobsKeepFailing)
}

func jobIsDiscarded(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t --scheduled --dead-letter-topic none")
	job := &kgo.Record{Topic: "t", Headers: []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: []byte("tomorrow")}}}
	p.must(p.cl.ProduceSync(p.ctx, job).FirstErr())
	p.produce(p.cl, "t", 1)
	p.must(p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx).Err())
	p.has(`without a dead letter \(1 bad-time\)`, JobsDiscarded)
}

func letterWaits(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t --max-age 1h")
	p.must(p.cl.ProduceSync(p.ctx, &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-2 * time.Hour)}).FirstErr())
	p.produce(p.cl, "t", 1)
	p.must(p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx).Err())
	p.has("1 dead letter waits in dlq.queue.g", JobsFailed)
}

func locksExpire(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}},
		Properties: map[string]string{"group.share.min.record.lock.duration.ms": "1000"}})
	p.run(ConfigCommand, "set group g share.auto.offset.reset=earliest share.record.lock.duration.ms=1000")
	p.produce(p.cl, "t", 1)
	for range 2 { // each member gets the job twice, because it fetches in advance
		p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx)
	}
	p.has("share group g: the locks of a partition have expired", LocksExpire)
}

func workerHangs(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t --job-timeout 100ms")
	p.produce(p.cl, "t", 1)
	p.must(p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx).Err())
	p.has("share group g: 1 member has let its locks expire", WorkerHangs)
}

func pollOutlastsLocks(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}},
		Properties: map[string]string{"group.share.min.record.lock.duration.ms": "1000"}})
	p.run(ShareCommand, "create g t")
	for range 20 {
		p.produce(p.cl, "t", 1)
	}
	p.run(ConfigCommand, "set group g share.record.lock.duration.ms=1000")
	p.must(p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t")).PollFetches(p.ctx).Err())
	p.has(`after it took 20 jobs at once.*Lower max.poll.records`, LocksExpire)
}

// tests/integration has the innocent consumers, in virtual time.
func groupStalls(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	consumer := p.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.SessionTimeout(30*time.Minute))
	for i := range 45 {
		p.produce(p.cl, "t", 1)
		if i < 40 {
			p.must(consumer.CommitRecords(p.ctx, consumer.PollFetches(p.ctx).Records()...))
		}
		p.must(p.c.AdvanceClock(time.Second))
	}
	p.later = 25 * time.Minute
	p.must(p.c.AdvanceClock(p.later))
	p.has("group g: it makes no progress, and 5 records wait", GroupStalled, ClocksDiffer)
}

func lettersWait(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}})
	p.run(ShareCommand, "create g t")
	p.run(ConfigCommand, "set group g errors.deadletterqueue.topic.name=dlq.absent")
	p.produce(p.cl, "t", 1)
	cl := p.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
	fetches := cl.PollFetches(p.ctx)
	p.must(fetches.Err())
	fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
	p.must(cl.FlushAcks(p.ctx))
	p.has("share group g: 1 dead letter waits", DeadLettersWait)
}

// A cluster in this process has neither an old release nor a disk that is partly full, so a proxy changes its answers.
func changedAnswers(p *examined) {
	p.start(gregortest.ClusterOptions{})
	proxy := faultproxy.Start(p, p.address)
	p.address = proxy.Addr(1)
	withSpace := func(free, total int64) {
		proxy.Reset()
		proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Change: func(_ kmsg.Request, resp kmsg.Response) {
			d := &resp.(*kmsg.DescribeLogDirsResponse).Dirs[0]
			d.UsableBytes, d.TotalBytes = free, total
		}})
	}
	withSpace(4e9, 100e9)
	p.has(`nearly full \(4 GB of 100 GB are free\)`, DiskNearlyFull)
	withSpace(50e6, 500e6) // the reserve of a small disk is more than 5 %
	p.has("", DiskNearlyFull)
	withSpace(6e9, 100e9)
	p.has("")
	withSpace(400e9, 10e12)
	p.has("")

	proxy.Reset()
	proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Error: kerr.ClusterAuthorizationFailed})
	proxy.Inject(faultproxy.Fault{Key: kmsg.ListTransactions, Error: kerr.UnknownServerError})
	if r := p.examine(); len(r.Findings) > 0 || !slices.Equal(r.Forbidden, []string{"disks"}) || !strings.Contains(fmt.Sprint(r.Failed), "not checked: transactions") {
		p.Errorf("%+v", r)
	}

	proxy.Reset()
	proxy.Inject(faultproxy.Fault{Key: kmsg.ApiVersions, Change: func(_ kmsg.Request, resp kmsg.Response) {
		keys := resp.(*kmsg.ApiVersionsResponse).ApiKeys
		keys[slices.IndexFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 1 })].MaxVersion = oldestFetch - 1
	}})
	p.has("older than Kafka 2.1", OldBroker)

	withLevel := func(name string, level int16) {
		proxy.Reset()
		proxy.Inject(faultproxy.Fault{Key: kmsg.ApiVersions, Change: func(_ kmsg.Request, resp kmsg.Response) {
			r := resp.(*kmsg.ApiVersionsResponse)
			r.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: name, MinVersion: 1, MaxVersion: 99}}
			r.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: name, MaxVersionLevel: level}}
		}})
	}
	withLevel("metadata.version", 33)
	p.has("")
	withLevel("metadata.version", 99)
	p.has("metadata.version 99 is too new.*newer gregor", FeatureTooNew)
	withLevel("future.version", 1)
	p.has("future.version 1 is too new", FeatureTooNew)
}

func storeFails(p *examined) {
	store, folder := filepath.Join(p.TempDir(), "store"), p.TempDir()
	leadTo := func(target string) { // in one step, because the broker writes its mark meanwhile
		p.must(os.Symlink(target, store+".new"))
		p.must(os.Rename(store+".new", store))
	}
	leadTo(folder)
	p.start(gregortest.ClusterOptions{NodeProperties: map[int]map[string]string{1: {"gregor.remote.storage.url": "file://" + store,
		"remote.log.manager.task.interval.ms": "100", "remote.log.manager.task.retry.backoff.max.ms": "500", "rlmm.config.remote.log.metadata.topic.num.partitions": "1"}},
		Topics: []gregortest.Topic{{Name: "t", Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "1024"}}}})
	p.has("")
	leadTo(os.DevNull)
	cl := p.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		p.must(cl.ProduceSync(p.ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600), Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	}
	p.has(`fails for 1 tiered partition \(t\): .*store.* 1.34 KB of 1 tiered partition \(t\) are waiting`, StoreFailing, CopyBehind)
	p.run(ConfigCommand, "set topic t remote.copy.lag.ms=7200000")
	p.has("") // no copy is due, so none fails or is late
	p.run(ConfigCommand, "unset topic t remote.copy.lag.ms")
	p.has("", StoreFailing, CopyBehind)
	leadTo(folder)
	p.has("")

	_, err := p.c.AddBroker()
	p.must(err)
	p.move("t", 1, 2)
	p.eventually(func() error {
		if text := fmt.Sprint(p.examine().Findings); !strings.Contains(text, "broker 2: it has no remote storage") {
			return fmt.Errorf("the findings are %s", text)
		}
		return nil
	})
	p.found[NoStore] = true
}

func restoreEnds(p *examined) {
	p.start(gregortest.ClusterOptions{})
	req, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: "half", NumPartitions: 1, ReplicationFactor: 1}
	extensions.RestoreTag.Set(&t.UnknownTags, extensions.Identity{ID: ids.TopicID{1}, Epoch: catalog.RestoreEpochMargin})
	for key, value := range admin.Restoring {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, t)
	_, err := req.RequestWith(p.ctx, p.cl)
	p.must(err)
	p.has(`topic half.*refuses producers`, RestoreUnfinished)
}

func topicIsLost(p *examined) {
	store := p.TempDir()
	p.start(gregortest.ClusterOptions{Properties: map[string]string{"gregor.remote.storage.url": "file://" + store, "remote.log.manager.task.interval.ms": "100",
		"offsets.topic.replication.factor": "1", "rlmm.config.remote.log.metadata.topic.num.partitions": "1"}})
	seg := &catalog.Segment{ID: ids.UUID{1}, Epochs: []epochs.Entry{{}}}
	seg.Partition.TopicID, seg.Partition.Topic = ids.TopicID{2}, "lost"
	object := fmt.Sprintf("%s/lost-%s/0/%020d-%s.log", store, seg.Partition.TopicID, 0, seg.ID)
	p.must(os.MkdirAll(filepath.Dir(object), 0o700))
	p.must(os.WriteFile(object, nil, 0o600))
	for _, r := range catalog.Recovered(seg, true, 0) {
		p.must(p.cl.ProduceSync(p.ctx, &kgo.Record{Topic: ids.RemoteMetadataTopic, Value: r.AppendTo(nil)}).FirstErr())
	}
	p.has(`topic lost.*no record of the topic or its deletion`, RemoteKept)
	p.must(os.Remove(object))
	p.has("")
}

func storesDiffer(p *examined) {
	store := "file://" + p.TempDir()
	p.start(gregortest.ClusterOptions{Nodes: 2, NodeProperties: map[int]map[string]string{2: {"rsm.config.key.prefix": "other/"}},
		Properties: map[string]string{"gregor.remote.storage.url": store, "remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100",
			"log.initial.task.delay.ms": "0", "rlmm.config.remote.log.metadata.topic.num.partitions": "1"},
		Topics: []gregortest.Topic{{Name: "t", Replicas: 1, Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "1024", "local.retention.bytes": "1"}}}})
	p.has(`on broker 1; folder .* with the prefix other/ on broker 2`, StoresDiffer)

	cl := p.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		p.must(cl.ProduceSync(p.ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600)}).FirstErr())
	}
	admin := kadm.NewClient(cl)
	p.eventually(func() error {
		listed, err := admin.ListLocalLogStartOffsets(p.ctx, "t")
		if start := listed["t"][0]; err != nil || start.Offset != 2 {
			return fmt.Errorf("the local start is %+v: %v", start, err)
		}
		return nil
	})
	topics, err := admin.ListTopics(p.ctx, "t")
	p.must(err)
	forget := catalog.Record{Kind: catalog.PartitionDeleteRecord, State: 2}
	forget.Partition.TopicID, forget.Partition.Topic = ids.TopicID(topics["t"].ID), "t"
	p.has("", StoresDiffer)
	p.must(cl.ProduceSync(p.ctx, &kgo.Record{Topic: ids.RemoteMetadataTopic, Value: forget.AppendTo(nil)}).FirstErr())
	p.has(`consumers stop before 2 offsets of 1 tiered partition \(t-0\)`, StoresDiffer, RemoteGap)
}

func linkFails(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 2, Replicas: 2}},
		Properties: map[string]string{"replica.socket.timeout.ms": "1000", "replica.lag.time.max.ms": "600000"}})
	p.must(p.c.Cut(1, 2))
	p.has(`broker [12]: .*cannot connect`, BrokerImpaired, NodeUnreachable)
	p.must(p.c.Heal())
	p.has("")
}
