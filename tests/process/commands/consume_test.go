package commands

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// writeValues writes each value as a batch of its own. The client needs the manual partitioner.
func writeValues(t *testing.T, cl *kgo.Client, topic string, partition int32, values ...string) {
	t.Helper()
	for _, v := range values {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

var toNamedPartition = kgo.RecordPartitioner(kgo.ManualPartitioner())

// wantWords checks the words of the standard output, in any order.
func (o outcome) wantWords(want string) {
	o.t.Helper()
	if got := strings.Join(slices.Sorted(slices.Values(strings.Fields(o.stdout))), " "); got != want {
		o.t.Errorf("%s printed %q, want %q", o.line, got, want)
	}
}

func TestConsumeReadsToTheEndOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	cl := p.direct(toNamedPartition)
	writeValues(t, cl, "t", 0, "a", "b")
	writeValues(t, cl, "t", 1, "c")
	p.run("consume t t").want(0, ``, ``).wantWords("a b c")
	p.run("consume t --partition 0 --from -1").want(0, `^b\n$`, ``)
	p.run("consume t --from 2000-01-31").want(0, ``, ``).wantWords("a b c")
	p.run("consume t --from 2200-01-31").want(0, `^$`, ``)
	p.run("consume t absent --partition 1,2").want(1, `^c\n$`, `topic absent: .*gregor topic create absent.*\n.*topic t has no partition 2`)

	emptied := func(_ kmsg.Request, resp kmsg.Response) {
		for _, topic := range resp.(*kmsg.FetchResponse).Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].RecordBatches = []byte{}
			}
		}
	}
	for _, f := range []faultproxy.Fault{
		{Key: kmsg.Fetch, Times: 2, Change: emptied},
		{Key: kmsg.Fetch, Times: 1, Drop: true},
		{Key: kmsg.Fetch, Times: 1, Error: kerr.OffsetOutOfRange, Partitions: []int32{0, 1}},
		{Key: kmsg.ListOffsets, Times: 2, Error: kerr.NotLeaderForPartition},
	} {
		p.proxy.Reset()
		rule := p.proxy.Inject(f)
		if p.run("consume t").want(0, ``, ``).wantWords("a b c"); rule.Hits() == 0 {
			t.Errorf("the fault %+v has met no request", f)
		}
	}
	for _, key := range []kmsg.Key{kmsg.ListOffsets, kmsg.Fetch} {
		p.proxy.Reset()
		p.proxy.Inject(faultproxy.Fault{Key: key, Error: kerr.UnknownServerError, Partitions: []int32{1}})
		p.run("consume t").want(1, `^a\nb\n$`, `topic t, partition 1 was not read.*UNKNOWN_SERVER_ERROR`)
	}
	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Change: emptied})
	p.run("consume t --timeout 300ms").want(1, `^$`, `(?s)partition \d was not read.*partition \d was not read`)

	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListOffsets, Skip: 1, Times: 1, Change: func(kmsg.Request, kmsg.Response) {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("late")}).FirstErr(); err != nil {
			t.Error(err)
		}
	}})
	if got := p.run("consume t --partition 0").want(0, `^a\nb\n`, ``); strings.Contains(got.stdout, "late") && p.proxy.Count(kmsg.ListOffsets) == 2 {
		t.Error("consume has printed a record that came after it had listed the end")
	}
}

func TestConsumeWhileTheLogChanges(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	cl := p.direct(toNamedPartition)
	writeValues(t, cl, "t", 0, "a", "b", "c")
	// duringFirstFetch lets the first fetch fail, and calls change() before the command sees that.
	duringFirstFetch := func(change func() error) {
		p.proxy.Reset()
		p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Times: 1, Error: kerr.NotLeaderForPartition, Change: func(kmsg.Request, kmsg.Response) {
			if err := change(); err != nil {
				t.Error(err)
			}
		}})
	}
	duringFirstFetch(func() error {
		_, err := kadm.NewClient(cl).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
		return err
	})
	p.run("consume t --timeout 2m").want(1, `^b\nc\n$`, `offsets 0 to 0 were deleted before they were read`)

	duringFirstFetch(func() error {
		leader, err := p.Leader("t", 0)
		return errors.Join(err, p.Cluster.Stop([]int{leader}))
	})
	p.run("consume t --timeout 2m").want(0, `^b\nc\n$`, `^$`)
}

func TestConsumeEndsAfterTailsWithoutRecords(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	cl := p.direct(toNamedPartition, kgo.TransactionalID("x"))
	transaction := func(value string) {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeValues(t, cl, "t", 0, value)
	}
	for _, value := range []string{"kept", "aborted"} {
		transaction(value)
		if err := cl.EndTransaction(t.Context(), value == "kept"); err != nil {
			t.Fatal(err)
		}
	}
	transaction("open") // the markers of earlier transactions precede it
	p.run("consume t").want(0, `^kept\n$`, ``)
	p.run("consume t --committed=false").want(0, `^kept\naborted\nopen\n$`, ``)
	p.run("consume t --from -2 --committed=false").want(0, `^aborted\nopen\n$`, ``)
	p.run("consume t --from -1 --committed").want(0, `^kept\n$`, ``)
	p.run("consume t --from 5 --committed").want(0, `^$`, `^[^\n]*open transaction[^\n]*\n$`) // the end of the open transaction

	// The cleaner keeps the last batch of a producer without its records, and with its offsets.
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches = emptyBatch(0, 4)
	}})
	p.run("consume t").want(0, `^$`, `^[^\n]*open transaction[^\n]*\n$`)
}

func TestConsumeFromAnOffsetOrTheLastRecords(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	cl := p.direct(toNamedPartition, kgo.TransactionalID("x"))
	for i := range 16 { // record i has the offset 2i, because a marker follows it
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeValues(t, cl, "t", 0, fmt.Sprint(i))
		if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
	p.run("consume t --from -12 -n 2").want(0, `^4\n5\n$`, `^$`)
	p.run("consume t --from -12 -n 2 -g last -f").want(0, `^4\n5\n$`, `^$`)
	p.run("consume t --from -12 -n 1 -g last").want(0, `^6\n$`, `^$`)
	p.run("consume t --from earliest -n 0").want(0, `^0\n(?s:.*)\n15\n$`, `^$`)

	p.proxy.Reset()
	for _, more := range []string{"", "-g g", "-g g -f"} {
		p.run("consume t --from 99 "+more).want(1, `^$`, `partition 0 was not read: --from 99 is after its end, which is offset 3[12]`)
	}
	if n := p.proxy.Count(kmsg.OffsetCommit); n > 0 {
		t.Errorf("%d commits were sent, although nothing was printed", n)
	}
	if _, err := kadm.NewClient(cl).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 30}}}); err != nil {
		t.Fatal(err)
	}
	p.run("consume t --from 3").want(0, `^15\n$`, `offsets 3 to 29 were deleted`)
}

func TestConsumeCommitsOnlyWholeLinesAfterASignal(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	p.runWithInput("first\n"+strings.Repeat("x", 900<<10)+"\n", "produce t").want(0, ``, ``)
	var readers []*runningCommand
	for _, line := range []string{"consume t -g 0", "consume t -g 1 -f", "kafka-console-consumer.sh --topic t --from-beginning --group 2"} {
		readers = append(readers, p.startCommand(line))
	}
	for _, r := range readers {
		r.stdout.Split(bufio.ScanBytes)
		r.await("x") // nobody reads the rest of the large record
		r.Send(syscall.SIGINT)
	}
	for group, r := range readers {
		r.AwaitIn(&r.Stderr, "the last line may be incomplete")
		code := r.ExitCode()
		found, err := kadm.NewClient(p.direct()).FetchOffsets(t.Context(), fmt.Sprint(group))
		if committed, _ := found.Lookup("t", 0); err != nil || committed.At != 1 || code != 1 {
			t.Errorf("%v has ended with %v and committed %d, %v; want exit code 1 and offset 1", r.Args, code, committed.At, err)
		}
	}
}

func emptyBatch(first int64, lastDelta int32) []byte {
	batch := kmsg.RecordBatch{FirstOffset: first, Length: 49, Magic: 2, LastOffsetDelta: lastDelta, ProducerID: -1}
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}

// runningCommand is a command whose output a test reads while it runs.
type runningCommand struct {
	*rig.Program
	stdin  io.WriteCloser
	pipe   *os.File // of the standard output
	stdout *bufio.Scanner
}

func (p *proxied) startCommand(line string) *runningCommand {
	return startPiped(p.t, p.words(line)...)
}

func startPiped(t *testing.T, words ...string) *runningCommand {
	pipe, stdout, err := os.Pipe()
	rig.Must(t, err)
	defer stdout.Close()
	t.Cleanup(func() { pipe.Close() })
	cmd := programCommand(t, nil, words...)
	cmd.Stdout = stdout
	stdin := mustGet(cmd.StdinPipe())(t)
	return &runningCommand{rig.LaunchCommand(t, cmd), stdin, pipe, bufio.NewScanner(pipe)}
}

func (r *runningCommand) await(text string) {
	r.T.Helper()
	var seen []string
	for r.stdout.Scan() {
		if seen = append(seen, r.stdout.Text()); strings.Contains(r.stdout.Text(), text) {
			return
		}
	}
	r.T.Fatalf("%v has not printed %q, only %q", r.Args, text, seen)
}

func (r *runningCommand) interrupt(wantCode int) {
	r.T.Helper()
	r.Send(syscall.SIGINT)
	r.AwaitExit(wantCode)
}

func TestConsumeWithAGroup(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	cl := p.direct(toNamedPartition)
	writeValues(t, cl, "t", 0, "a", "b", "c")
	p.run("consume t -g g -n 1").want(0, `^a\n$`, `group g has no offsets yet`)
	p.run("consume t -g g").want(0, `^b\nc\n$`, `^$`)
	p.run("consume t -g g").want(0, `^$`, `^$`)

	writeValues(t, cl, "t", 0, "d")
	member := p.startCommand("consume t -g g -f")
	if !member.stdout.Scan() || member.stdout.Text() != "d" {
		t.Fatalf("the member begins with %q, want d", member.stdout.Text())
	}
	p.run("consume t -g g").want(1, `^$`, `group g has 1 member: stop them`)
	const reset = "kafka-consumer-groups.sh --reset-offsets --group g --topic t --to-earliest "
	p.run(reset+"--dry-run").want(0, `can only be reset if the group 'g' is inactive`, `^$`)
	p.run(reset+"--execute").want(1, `can only be reset if the group 'g' is inactive`, `^$`)
	member.interrupt(0)
	writeValues(t, cl, "t", 0, "e")

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetCommit, Error: kerr.GroupAuthorizationFailed})
	p.run("consume t -g g").want(1, `^e\n$`, `were not committed.*GROUP_AUTHORIZATION_FAILED`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetFetch, Error: kerr.UnknownServerError})
	p.run("consume t -g g").want(1, `^$`, `group g: .*UNKNOWN_SERVER_ERROR`)
	p.proxy.Reset()
	p.run("consume t --share typo --follow --timeout 0s").want(2, ``, `--timeout`)
	sharing := p.startCommand("consume t --share typo --follow")
	sharing.AwaitIn(&sharing.Stderr, "share group typo does not exist")
	sharing.interrupt(0)
}

func TestConsumeAndProduceEndAtASignal(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{})
	follower := p.startCommand("consume later --follow --from end")
	follower.AwaitIn(&follower.Stderr, "waiting for topic later")
	p.run("topic create later").want(0, ``, ``)
	producer := p.startCommand("produce later")
	fmt.Fprintln(producer.stdin, "first")
	follower.await("first")
	follower.interrupt(0)
	producer.interrupt(1)
	producer.AwaitIn(&producer.Stderr, "stopped")

	writeValues(t, p.direct(toNamedPartition), "later", 0, strings.Repeat("x", 900<<10))
	blocked := p.startCommand("consume later") // nobody reads the large record from the pipe
	blocked.await("first")
	blocked.interrupt(1)
}
