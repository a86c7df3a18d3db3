package apply_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/transfer"
)

func (s site) command(line string) string {
	s.T.Helper()
	words := strings.Fields(line)
	commands := map[string]func() *cobra.Command{"topic": cli.TopicCommand, "share": cli.ShareCommand,
		"acl": cli.ACLCommand, "quota": cli.QuotaCommand, "user": cli.UserCommand}
	out, err := rig.CommandWith(s.T, s.as("admin", "admin"), commands[words[0]](), words[1:]...)
	s.Must(err)
	return out
}

// declaration returns a random file, and the commands that mean the same. The queue reads the new topic of its name.
func declaration(r *rand.Rand, name, passwordFile string) (file string, commands []string) {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	size, order := pick("1000000", "3000000"), pick("none", "key")
	topics := pick(name, name+" old")
	from, fromFlag := "", ""
	if topics != name {
		from, fromFlag = " from: latest,", " --from latest"
	}
	letters, lettersFlag := "", ""
	if choice := pick("", "none", "dlq."+name); choice != "" {
		letters, lettersFlag = ", errors.deadletterqueue.topic.name: "+choice, " --dead-letter-topic "+choice
	}
	operation := pick("write", "two-phase-commit")
	rate := pick("1MiB", "5MB")
	file = fmt.Sprintf(`topics: [{name: %[1]s, partitions: 2, config: {max.message.bytes: %[2]s}}]
queues:
- {name: %[1]s, topics: [%[3]s],%[8]s config: {gregor.share.order: %[4]s%[9]s}}
users: [{name: %[1]s, passwordFile: %[5]q}]
acls: [{principal: "User:%[1]s", operations: %[6]s, transactionalId: t}]
quotas: [{user: %[1]s, config: {producer_byte_rate: %[7]s}}]`,
		name, size, strings.ReplaceAll(topics, " ", ","), order, passwordFile, operation, rate, from, letters)
	return file, []string{
		fmt.Sprintf("topic create %s --partitions 2 --config max.message.bytes=%s", name, size),
		fmt.Sprintf("share create %s %s --order %s", name, topics, order) + fromFlag + lettersFlag,
		fmt.Sprintf("user create %s --password-file %s", name, passwordFile),
		fmt.Sprintf("acl allow User:%s %s --transactional-id t", name, operation),
		fmt.Sprintf("quota set --user %s producer_byte_rate=%s", name, rate),
	}
}

// applyInterrupted stops the execution of a file at one of its requests.
func (s site) applyInterrupted(text string, requests int32) error {
	p, err := (&apply.Run{Client: s.Client}).Plan(s.Ctx, s.load(text))
	s.Must(err)
	ctx, cancel := context.WithCancel(s.Ctx)
	defer cancel()
	var sent atomic.Int32
	cl := s.NewClient(kgo.WithHooks(onRequest(func() {
		if sent.Add(1) >= requests {
			cancel()
		}
	})))
	defer cl.Close()
	return (&apply.Run{Client: cl}).Execute(ctx, p)
}

// applyAgain completes an interrupted run. The last request of that run can still take effect after the next plan.
func (s site) applyAgain(file string) {
	s.T.Helper()
	_, err := s.apply("admin", file, "--execute")
	if strings.Contains(fmt.Sprint(err), "TOPIC_ALREADY_EXISTS") {
		_, err = s.apply("admin", file, "--execute")
	}
	s.Must(err)
}

// One cluster gets the commands. The other one gets the file, in two runs of which the first is interrupted.
// Its producer and its worker start before, between or after these runs.
func TestFileAndCommandsGiveTheSameCluster(t *testing.T) {
	seed := testseed.Get()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	byCommands, byFile := start(t, 1), start(t, 1)
	for _, s := range []site{byCommands, byFile} {
		s.CreateTopic("old", nil, []int32{1})
		s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "old"}).FirstErr())
	}
	password := save(t, byFile.dir, "password", "secret")
	for round := range 8 {
		name := fmt.Sprint("jobs", round)
		file, commands := declaration(random, name, password)
		for _, line := range commands {
			byCommands.command(line)
		}
		byFile.deploy(random, name, file)
		if diff := cmp.Diff(byCommands.summary(name), byFile.summary(name)); diff != "" {
			t.Fatalf("the file\n%s\ngives another cluster than the commands:\n%s", file, diff)
		}
	}
}

// deploy returns when the worker has got every job.
func (s site) deploy(random *rand.Rand, name, file string) {
	const jobs = 5
	producerStep, workerStep := random.IntN(3), random.IntN(3)
	if strings.Contains(file, ",old]") { // brokers set no start offsets while a worker runs
		workerStep = 2
	}
	requests := 1 + random.Int32N(30)
	s.T.Logf("%s: producer at step %d, worker at step %d, %d requests", name, producerStep, workerStep, requests)
	producer := s.NewClient(kgo.UnknownTopicRetries(-1))
	defer producer.Close()
	var worker *kgo.Client
	results := make(chan error, jobs)
	for step, run := range []func(){
		func() { s.T.Log("interrupted run:", s.applyInterrupted(file, requests)) },
		func() { s.applyAgain(file) },
		func() {},
	} {
		if step == workerStep {
			worker = s.NewClient(kgo.ShareGroup(name), kgo.ConsumeTopics(name))
			defer worker.Close()
			s.heartbeat(name, joinEpoch)
		}
		if step == producerStep {
			for range jobs {
				producer.Produce(s.Ctx, &kgo.Record{Topic: name}, func(_ *kgo.Record, err error) { results <- err })
			}
		}
		if described, _ := s.Admin.ListTopics(s.Ctx); described.Has(name) && step >= producerStep {
			producer.ForceMetadataRefresh()
			s.Must(producer.Flush(s.Ctx))
		}
		run()
	}
	for range jobs {
		s.Must(<-results)
	}
	s.heartbeat(name, leaveEpoch)
	for got := 0; got < jobs; {
		got += worker.PollFetches(s.Ctx).NumRecords()
		s.Must(s.Ctx.Err())
	}
	s.expect("No changes", "admin", file, "--check")
}

const joinEpoch, leaveEpoch = 0, -1

// heartbeat stands for the clients that join before their topic exists, as Java's does. franz-go waits for the topic.
func (s site) heartbeat(queue string, epoch int32) {
	s.Until("the coordinator accepts the heartbeat", func() bool {
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.GroupID = queue
		req.MemberID = "waiting"
		req.MemberEpoch = epoch
		req.SubscribedTopicNames = []string{queue}
		resp, err := req.RequestWith(s.Ctx, s.Client)
		return err == nil && resp.ErrorCode == 0
	})
}

// summary adds what an export omits: the defaults of a queue, and its start in the old topic.
func (s site) summary(queue string) []any {
	var oldOffsets []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
	for _, t := range share.AskOffsets(s.Ctx, s.Client, queue)[queue].Topics {
		if t.Topic == "old" {
			oldOffsets = t.Partitions
		}
	}
	settings := transfer.ReadGroupSettings(s.Ctx, s.Client, []string{queue})[queue].Own
	return []any{s.export(), s.command("acl list"), settings, fmt.Sprint(oldOffsets)}
}

// startOffsets returns the start of a queue in partition 0 of each topic.
func (s site) startOffsets(queue string) map[string]int64 {
	starts := map[string]int64{}
	for _, t := range share.AskOffsets(s.Ctx, s.Client, queue)[queue].Topics {
		starts[t.Topic] = t.Partitions[0].StartOffset
	}
	return starts
}

func (s site) offsetReset(queue string) string {
	return transfer.ReadGroupSettings(s.Ctx, s.Client, []string{queue})[queue].Own["share.auto.offset.reset"]
}

// The first run is interrupted at each of its requests in turn. A job arrives if that run has created the topic.
func TestQueueThatSkipsOldRecordsGetsAllOfANewTopic(t *testing.T) {
	s := start(t, 1)
	s.CreateTopic("old", nil, []int32{1})
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "old"}).FirstErr())
	for reset, option := range map[string]string{
		"earliest": "from: latest", "latest": "from: latest, config: {share.auto.offset.reset: latest}",
	} {
		for requests, isComplete := int32(1), false; !isComplete; requests++ {
			name := fmt.Sprint(reset, requests)
			file := fmt.Sprintf("topics: [{name: %s}]\nqueues: [{name: %[1]s, topics: [%[1]s, old], %s}]", name, option)
			isComplete = s.applyInterrupted(file, requests) == nil
			if described, _ := s.Admin.ListTopics(s.Ctx); described.Has(name) {
				s.Must(s.NewClient().ProduceSync(s.Ctx, &kgo.Record{Topic: name}).FirstErr())
			}
			s.applyAgain(file)
			s.expect("No changes", "admin", file, "--check")
			if diff := cmp.Diff(map[string]int64{name: 0, "old": 1}, s.startOffsets(name)); diff != "" {
				t.Fatalf("%s, interrupted at request %d:\n%s", option, requests, diff)
			}
			if got := s.offsetReset(name); got != reset {
				t.Fatalf("%s, interrupted at request %d: the reset is %s", option, requests, got)
			}
		}
	}
}

func TestWaitingWorkerGetsAllOfANewTopicDespiteItsReset(t *testing.T) {
	s := start(t, 1)
	s.heartbeat("q", joinEpoch)
	const file = "topics: [{name: q}]\nqueues: [{name: q, topics: q, config: {share.auto.offset.reset: latest}}]"
	s.expect("Applied", "admin", file, "--execute")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "q"}).FirstErr())
	s.heartbeat("q", leaveEpoch)
	s.Must(s.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("q")).PollFetches(s.Ctx).Err())
	s.applyAgain(file)
	if got := s.offsetReset("q"); got != "latest" {
		t.Errorf("the reset is %s", got)
	}
	s.expect("No changes", "admin", file, "--check")
}
