package integration

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// The brokers of a spread cluster. Each part has a broker of its own, and its only follower is onceStandby.
const (
	onceLeader = iota + 1
	onceShareCoordinator
	onceGroupCoordinator
	onceTxnCoordinator
	onceStandby
	onceController
)

const onceGroup = "workers"

// onceCluster has the share group onceGroup with transactions, and the topics "jobs" and "results". The group has no
// members: the tests fetch with sessions of their own, so that they decide who has which record.
type onceCluster struct {
	*rig.Rig
	jobs    [16]byte
	count   int   // of jobs in each partition
	version int16 // of TxnOffsetCommit; below 5, producers use the first generation of transactions
	ids     int
}

type onceOptions struct {
	rig.Options
	spread  bool
	version int16
	jobs    int
	login   []kgo.Opt
}

func startOnce(t *testing.T, o onceOptions) *onceCluster {
	o.Properties = rig.WithDefaults(o.Properties, "broker.heartbeat.interval.ms", "200", "auto.leader.rebalance.enable", "false", "auto.create.topics.enable", "false")
	if o.spread {
		o.Nodes, o.Controllers = onceStandby, 1
	}
	c := &onceCluster{Rig: rig.Start(t, o.Options, o.login...), version: o.version, count: o.jobs}
	c.Client = c.client()
	c.Admin = kadm.NewClient(c.Client)
	place := func(id int32) []int32 {
		if !o.spread {
			return []int32{1}
		}
		return slices.Compact([]int32{id, onceStandby})
	}
	second := place(onceLeader)
	slices.Reverse(second)
	c.jobs = c.CreateTopic("jobs", map[string]string{"cleanup.policy": "delete"}, place(onceLeader), second)
	c.CreateTopic("results", map[string]string{"cleanup.policy": "delete"}, place(onceStandby))
	c.CreateTopic(ids.ShareStateTopic, map[string]string{"cleanup.policy": "delete"}, place(onceShareCoordinator))
	c.CreateTopic(ids.OffsetsTopic, map[string]string{"cleanup.policy": "compact"}, place(onceGroupCoordinator))
	c.CreateTopic(ids.TransactionsTopic, map[string]string{"cleanup.policy": "compact"}, place(onceTxnCoordinator))
	var records []*kgo.Record
	for i := range 2 * o.jobs {
		records = append(records, &kgo.Record{Topic: "jobs", Partition: int32(i % 2)})
	}
	c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
	c.ConfigureGroup(onceGroup, "gregor.share.transactions.enable", "true")
	c.reset(0)
	return c
}

func (c *onceCluster) want(got, want error, what string) {
	c.T.Helper()
	if !errors.Is(got, want) {
		c.T.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func (c *onceCluster) client(more ...kgo.Opt) *kgo.Client {
	versions := kversion.Tip()
	versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), c.version)
	if c.version < 5 {
		versions.SetMaxKeyVersion(int16(kmsg.Produce), 11)
		versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 3)
	}
	return c.NewClient(append([]kgo.Opt{kgo.MaxVersions(versions), kgo.RecordPartitioner(kgo.ManualPartitioner())}, more...)...)
}

// reset sets the group's offsets in both partitions, and creates the group if necessary.
func (c *onceCluster) reset(offset int64) {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID, req.Topics = onceGroup, []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}, {Partition: 1, StartOffset: offset}}}}
	c.Await(func() error {
		resp, err := req.RequestWith(c.Ctx, c.Client)
		if err != nil || resp.ErrorCode != 0 {
			return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		}
		list := resp.Topics[0].Partitions
		return errors.Join(kerr.ErrorForCode(list[0].ErrorCode), kerr.ErrorForCode(list[1].ErrorCode))
	})
}

// fetch acquires up to n records of a partition for a member, and returns their offsets. It waits for them up to `wait`.
func (c *onceCluster) fetch(member string, partition, n int32, wait time.Duration) (offsets []int64, err error) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.MaxWaitMillis, req.MinBytes = kmsg.StringPtr(onceGroup), &member, int32(wait.Milliseconds()), 1
	req.MaxBytes, req.MaxRecords, req.BatchSize, req.ShareAcquireMode = 1<<20, n, n, 1
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: c.jobs, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}}}}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", partition)))
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			for _, a := range p.AcquiredRecords {
				for o := a.FirstOffset; o <= a.LastOffset; o++ {
					offsets = append(offsets, o)
				}
			}
		}
	}
	return offsets, err
}

// take waits until a member has acquired n records, and checks which ones they are.
func (c *onceCluster) take(member string, partition int32, want string) {
	c.T.Helper()
	var got []int64
	list := onceOffsets(want)
	c.Await(func() error {
		more, err := c.fetch(member, partition, int32(len(list)-len(got)), 100*time.Millisecond)
		if got = append(got, more...); len(got) < len(list) {
			return fmt.Errorf("%s got %v, want %s (%v)", member, got, want, err)
		}
		return nil
	})
	if slices.Sort(got); !slices.Equal(got, list) {
		c.T.Fatalf("%s got %v, want %s", member, got, want)
	}
}

// acknowledge sends a member's last acknowledgements for partition 0, which releases its other records.
func (c *onceCluster) acknowledge(member string, kind int8, offsets string) error {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = kmsg.StringPtr(onceGroup), &member, -1
	var p kmsg.ShareAcknowledgeRequestTopicPartition
	for _, o := range onceOffsets(offsets) {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: o, LastOffset: o, AcknowledgeTypes: []int8{kind}})
	}
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.jobs, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", 0)))
	if err != nil || resp.ErrorCode != 0 {
		return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func onceOffsets(list string) (out []int64) {
	ranges, _ := claims.Parse("accept:" + list)
	for _, r := range ranges {
		for o := r.First; o <= r.Last; o++ {
			out = append(out, int64(o))
		}
	}
	return out
}

// checkWindow returns an error unless the leader has loaded partition 0, and `ok` is true for it.
func (c *onceCluster) checkWindow(ok func(extensions.ShareStats) bool) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: onceGroup, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}}}
	extensions.AskStatsTag.Ask(&req.UnknownTags)
	var list []extensions.ShareStats
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", 0)))
	if err == nil {
		list, _, err = extensions.ShareStatsTag.Read(&resp.UnknownTags)
	}
	if slices.ContainsFunc(list, func(s extensions.ShareStats) bool { return s.Partition == 0 && ok(s) }) {
		return nil
	}
	return fmt.Errorf("the leader has %+v (%v)", list, err)
}

func (c *onceCluster) awaitWindow(ok func(extensions.ShareStats) bool) {
	c.T.Helper()
	c.Await(func() error { return c.checkWindow(ok) })
}

// asBroker sends a request about the claims of partition 0, as another broker does.
func (c *onceCluster) asBroker(cl *kgo.Client, to int, op claims.Op, claim claims.Claim) (reply claims.Reply, err error) {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	r := claims.Request{Op: op, Key: deliverystate.Key{Group: onceGroup, TopicID: c.jobs}, Claim: claim}
	claims.RequestTag.Set(&req.UnknownTags, r)
	resp, err := req.RequestWith(c.Ctx, cl.Broker(to))
	if err == nil {
		reply, _ = claims.ReplyTag.Get(&resp.UnknownTags)
	}
	return reply, err
}

// awaitClaims waits until the coordinator has n claims for partition 0.
func (c *onceCluster) awaitClaims(n int) {
	c.T.Helper()
	c.Await(func() error {
		a, err := c.asBroker(c.Client, c.LeaderOf(ids.OffsetsTopic, 0), claims.List, claims.Claim{})
		if a.Status != claims.Done || len(a.Claims) != n {
			return fmt.Errorf("the coordinator answers %+v, want %d claims (%v)", a, n, err)
		}
		return nil
	})
}

// awaitStart waits for the stored start offset of partition 0.
func (c *onceCluster) awaitStart(want int64) {
	c.T.Helper()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: onceGroup,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "jobs", Partitions: []int32{0}}}}}
	c.Await(func() error {
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf(ids.OffsetsTopic, 0)))
		if err == nil && (len(resp.Groups[0].Topics) == 0 || resp.Groups[0].Topics[0].Partitions[0].StartOffset != want) {
			err = fmt.Errorf("the group has %+v, want the start offset %d", resp.Groups[0], want)
		}
		return err
	})
}

// wantResults checks that the committed output has one result for each of these jobs, and no other.
func (c *onceCluster) wantResults(jobs string) {
	c.T.Helper()
	c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "results"}).FirstErr()) // marks the end
	cl := c.client(kgo.ConsumeTopics("results"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []int64
	for ended := false; !ended; c.Must(c.Ctx.Err()) {
		cl.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) {
			got, ended = append(got, onceOffsets(string(r.Value))...), ended || r.Value == nil
		})
	}
	if slices.Sort(got); !slices.Equal(got, onceOffsets(jobs)) {
		c.T.Errorf("there are results for %v, want one each for %s", got, jobs)
	}
}

// onceTxn is an open transaction with the results of some jobs of partition 0.
type onceTxn struct {
	c     *onceCluster
	cl    *kgo.Client
	name  string
	jobs  string
	id    int64
	epoch int16
}

func (c *onceCluster) begin(jobs string, more ...kgo.Opt) *onceTxn {
	c.T.Helper()
	c.ids++
	x := &onceTxn{c: c, name: "worker-" + strconv.Itoa(c.ids), jobs: jobs}
	x.cl = c.client(append([]kgo.Opt{kgo.TransactionalID(x.name), kgo.TransactionTimeout(5 * time.Minute)}, more...)...)
	x.begin()
	return x
}

func (x *onceTxn) begin() {
	c := x.c
	c.T.Helper()
	c.Must(x.cl.BeginTransaction())
	c.Must(x.cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "results", Value: []byte(x.jobs)}).FirstErr())
	var err error
	x.id, x.epoch, err = x.cl.ProducerID(c.Ctx)
	c.Must(err)
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = x.name, x.id, x.epoch, onceGroup
	if c.version < 5 {
		resp, err := add.RequestWith(c.Ctx, x.cl)
		c.Must(err)
		c.Must(kerr.ErrorForCode(resp.ErrorCode))
	}
}

// claim accepts the transaction's jobs.
func (x *onceTxn) claim() error { return x.send("accept:" + x.jobs) }

// send sends a TxnOffsetCommit with one text for each partition, until it gets a decision.
func (x *onceTxn) send(texts ...string) error {
	req, topic := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.TxnOffsetCommitRequestTopic{Topic: "jobs", TopicID: x.c.jobs}
	for i := range texts {
		topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: int32(i), Metadata: &texts[i]})
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Topics = x.name, x.id, x.epoch, onceGroup, append(req.Topics, topic)
	for ; x.c.Ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		resp, err := req.RequestWith(x.c.Ctx, x.cl)
		if err != nil {
			continue
		}
		list := resp.Topics[0].Partitions
		if resp.Version != x.c.version || len(list) != len(texts) || list[0].ErrorCode != list[len(list)-1].ErrorCode {
			return fmt.Errorf("unexpected response %+v", resp)
		}
		if err = kerr.ErrorForCode(list[0].ErrorCode); !kerr.IsRetriable(err) && err != kerr.ConcurrentTransactions {
			return err
		}
	}
	return x.c.Ctx.Err()
}

func (x *onceTxn) end(commit bool) {
	x.c.T.Helper()
	x.c.Await(func() error {
		err := x.cl.EndTransaction(x.c.Ctx, kgo.TransactionEndTry(commit))
		if _, final := errors.AsType[*kerr.Error](err); final && !kerr.IsRetriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) {
			x.c.Must(err)
		}
		return err
	})
}

// awaitMarkers waits until the markers of the ended transaction are committed.
func (x *onceTxn) awaitMarkers() {
	x.c.T.Helper()
	x.c.Await(func() error {
		all, err := x.c.Admin.DescribeTransactions(x.c.Ctx, x.name)
		if state := all[x.name].State; !strings.HasPrefix(state, "Complete") {
			return fmt.Errorf("%s is in the state %q (%v)", x.name, state, err)
		}
		return nil
	})
}

// process writes the results of jobs in one transaction, which must win.
func (c *onceCluster) process(jobs string) {
	c.T.Helper()
	x := c.begin(jobs)
	c.Must(x.claim())
	x.end(true)
}

// wantRefused checks that a new transaction cannot claim the jobs.
func (c *onceCluster) wantRefused(jobs string) {
	c.T.Helper()
	x := c.begin(jobs)
	c.want(x.claim(), kerr.IllegalGeneration, "a second claim of "+jobs)
	x.end(false)
}
