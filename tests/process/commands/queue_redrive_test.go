package commands

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// letterOf returns a letter as a broker writes it.
func letterOf(group, topic string, partition, offset int, value string) *kgo.Record {
	r := &kgo.Record{Topic: "dlq.jobs", Value: []byte(value)}
	for _, h := range [][2]string{{"topic", topic}, {"partition", strconv.Itoa(partition)}, {"offset", strconv.Itoa(offset)}, {"group", group}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
	}
	return r
}

// end returns the sum of the log ends of a topic.
func (q *queueCluster) end(topic string) (sum int64) {
	ends, err := kadm.NewClient(q.cl).ListEndOffsets(q.ctx, topic)
	q.Must(err)
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

func TestQueueRedrivesRejectedRecords(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs", Partitions: 2}, rig.Topic{Name: "secret"})
	q.run("share redrive copies", 1, "no such group")
	q.run("share create copies jobs --retry-delay 0 --dead-letter-topic none", 0, "created")
	q.run("share redrive copies", 0, `^copies: 0 dropped jobs sent\n$`)
	q.run("share create copies jobs --dead-letter-topic dlq.jobs", 0, "changed")
	q.run("share create bare jobs --dead-letter-topic dlq.jobs --copy-records=false", 0, "created")
	q.run("share redrive copies", 0, `^copies: 0 letters sent\n$`)
	q.produce(q.cl, "jobs", 0, "a:1", "b:2", "a:3")
	q.Must(q.cl.ProduceSync(q.ctx, &kgo.Record{Topic: "jobs", Partition: 1, Key: []byte("c"), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}}).FirstErr())
	for _, group := range []string{"copies", "bare"} {
		q.answer(group, "jobs", 4, func(r *kgo.Record) { r.Ack(kgo.AckReject) }).Close()
	}
	q.await("letters", "8", func() string { return fmt.Sprint(q.end("dlq.jobs")) })

	q.run("share redrive copies --dry-run", 0, `TO SEND.*\njobs +0 +3 +0 +0 +0\njobs +1 +1 +0 +0 +0\ncopies: 4 letters would be sent\n$`)
	q.run("share redrive copies --until 1h", 0, "0 letters sent")
	q.run("share redrive copies --key b", 0, "1 letter sent")
	q.run("share redrive copies --partition 0 --since 1h -n 1", 0, "1 letter sent")
	q.run("share redrive copies -o json", 0, `"complete":true,"sent":2,"sentBefore":2,`)
	q.run("share redrive copies --dry-run", 0, `jobs +0 +0 +3 .*\n.*\ncopies: 0 letters would be sent`)
	q.run("share redrive copies --topic jobs", 0, "0 letters sent")
	got := q.run("consume jobs --share copies -o json", 0, `(?s)"partition":0[^\n]*"a","value":"1"}.*"partition":0[^\n]*"b","value":"2"}.*"partition":0[^\n]*"a","value":"3"}`)
	if strings.Count(got, "\n") != 4 || !strings.Contains(got, `"key":"c","value":null,"headers":[{"key":"h","value":"v"}]}`) {
		t.Errorf("the group has got\n%s", got)
	}

	// Letters without a copy need the original records.
	q.deleteRecords("jobs", 0, 1)
	q.run("share redrive bare --key a", 0, "1 letter sent")
	q.run("share redrive bare", 1, `(?s)bare: 2 letters sent\n.*1 letter is unsendable \(offset 0 of jobs-0: the letter has no copy, and the record is deleted`)
	q.run("share redrive bare --skip-unsendable", 0, `jobs +0 +0 +2 +0 +1\n`)
	q.run("consume jobs --share bare -k :", 0, `^(c:\nb:2\na:3|b:2\na:3\nc:)\n$`)
	q.run("consume jobs --share copies", 0, `^$`)

	q.run("config set topic jobs max.message.bytes=2000", 0, "")
	q.Must(q.cl.ProduceSync(q.ctx, letterOf("copies", "jobs", 0, 50, "twice"), &kgo.Record{Topic: "dlq.jobs", Value: []byte("no letter")},
		letterOf("copies", "secret", 0, 0, "forged"), letterOf("copies", "\x1b[2J", 0, 0, "x"), letterOf("copies", "jobs", 9, 0, "x"),
		letterOf("copies", "jobs", 0, 51, strings.Repeat("x", 2000)), letterOf("copies", "jobs", 0, 50, "twice")).FirstErr())
	q.run("share redrive copies --execute", 1, `(?s)\n\\x1b\[2J +0 .*jobs +0 +1 +3 +1 +1\n.*4 letters are unsendable`)
	q.deleteRecords("dlq.jobs", 0, 14) // only the second letter of the record remains
	q.run("share redrive copies", 0, "0 letters sent")
	if q.end("secret") != 0 {
		t.Error("a letter was sent to a topic that the group does not read")
	}
}

// Three jobs in four fail, so the queue takes them in several steps.
func TestQueueRedrivesManyJobsOnce(t *testing.T) {
	const jobs = 40_000
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs", Partitions: 2})
	q.run("share create g jobs --dead-letter-topic dlq.jobs", 0, "created")
	for i := range jobs {
		q.cl.Produce(q.ctx, &kgo.Record{Topic: "jobs", Partition: int32(i % 2), Value: []byte(strconv.Itoa(i))}, nil)
	}
	q.Must(q.cl.Flush(q.ctx))
	failed := map[string]bool{}
	q.answer("g", "jobs", jobs, func(r *kgo.Record) {
		if r.Offset%4 == 0 {
			r.Ack(kgo.AckAccept)
			return
		}
		failed[string(r.Value)] = true
		r.Ack(kgo.AckReject)
	}).Close()
	q.await("letters", fmt.Sprint(len(failed)), func() string { return fmt.Sprint(q.end("dlq.jobs")) })
	q.run("share redrive g", 0, "g: 30000 letters sent")
	q.run("share redrive g", 0, "g: 0 letters sent")
	for _, job := range strings.Fields(q.run("consume jobs --share g", 0, "")) {
		if !failed[job] {
			t.Fatalf("job %s runs again", job)
		}
		delete(failed, job)
	}
	if len(failed) > 0 || q.end("jobs") != jobs {
		t.Errorf("%d jobs are missing, and the topic has %d records", len(failed), q.end("jobs"))
	}
}

func TestQueueRedriveSendsNoLetterTwice(t *testing.T) { redriveWithFaults(t, 80_000) }

func TestScaleRedriveOfAMillionLetters(t *testing.T) {
	slow.Scale(t)
	redriveWithFaults(t, 1_000_000)
}

// redriveWithFaults appends copies. It interrupts one run, kills one, and starts two at once.
func redriveWithFaults(t *testing.T, letters int) {
	q := startQueueCluster(t, 3, rig.Topic{Name: "jobs", Partitions: 2})
	q.run("share create g jobs --dead-letter-topic dlq.jobs", 0, "created")
	for i := range letters {
		q.cl.Produce(q.ctx, &kgo.Record{Topic: "jobs", Partition: int32(i % 2)}, nil)
		q.cl.Produce(q.ctx, letterOf("g", "jobs", i%2, i/2, strconv.Itoa(i)), nil)
	}
	q.Must(q.cl.Flush(q.ctx))
	q.run("topic empty jobs --execute", 0, "")
	startSending := func() *rig.Program {
		before, p := q.end("jobs"), q.start("share redrive g --execute")
		q.await("the first records", "true", func() string { return fmt.Sprint(q.end("jobs") > before+2 || before > 2*int64(letters)) })
		return p
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		p := startSending()
		p.Send(signal)
		text := p.AwaitAnyExit()
		t.Logf("after %v: %v\n%s", signal, p.ExitCode(), text)
		if signal == syscall.SIGINT && (p.ExitCode() == 0) == strings.Contains(text, "interrupted") {
			t.Errorf("the exit code does not say whether the run is complete")
		}
	}
	for _, p := range []*rig.Program{q.start("share redrive g --execute"), q.start("share redrive g --execute")} {
		text := p.AwaitAnyExit()
		t.Logf("of two at once: %v\n%s", p.ExitCode(), text)
	}
	q.run("share redrive g --execute", 0, "sent")
	q.run("share redrive g", 0, "g: 0 letters sent")
	next := []int{0, 1}
	for line := range strings.Lines(q.run("consume jobs --committed", 0, "")) {
		n, err := strconv.Atoi(strings.TrimSpace(line))
		if q.Must(err); n != next[n%2] {
			t.Fatalf("record %d instead of %d", n, next[n%2])
		}
		next[n%2] += 2
	}
	if next[0] != letters || next[1] != letters+1 {
		t.Errorf("the records from %v on are missing", next)
	}
}

// A broker answers without records while it downloads them from remote storage, and lists no groups while it loads some.
func TestQueueRedriveWaitsForTheBroker(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs"})
	q.run("share create bare jobs --dead-letter-topic dlq.jobs --copy-records=false", 0, "created")
	q.produce(q.client(kgo.ProducerBatchCompression(kgo.NoCompression())), "jobs", 0, "a:original")
	q.answer("bare", "jobs", 1, func(r *kgo.Record) { r.Ack(kgo.AckReject) }).Close()
	q.await("letters", "1", func() string { return fmt.Sprint(q.end("dlq.jobs")) })
	var emptied atomic.Bool
	p := &proxied{q.Rig, t, faultproxy.Start(t, q.Addrs()...)}
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, topic := range resp.(*kmsg.FetchResponse).Topics {
			if part := &topic.Partitions[0]; strings.Contains(string(part.RecordBatches), "original") && !emptied.Swap(true) {
				part.RecordBatches = nil
			}
		}
	}})
	loading := p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListGroups, Times: 1, Error: kerr.CoordinatorLoadInProgress})
	p.run("share redrive bare --key a").want(0, "1 letter sent", "")
	if !emptied.Load() || loading.Hits() != 1 {
		t.Error("the command has not met both faults")
	}
}
