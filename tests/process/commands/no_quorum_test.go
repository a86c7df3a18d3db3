package commands

import (
	"bufio"
	"bytes"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// startThreeCombined starts a cluster whose topic t has one record in a partition of node 1, and one partition on node 2.
func startThreeCombined(t *testing.T) *rig.Rig {
	c := rig.StartOnSockets(t, rig.Options{Nodes: 3, Properties: map[string]string{"min.insync.replicas": "2"}})
	c.CreateTopic("t", nil, []int32{1, 2, 3}, []int32{2, 3, 1})
	writer := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte("committed")}).FirstErr())
	return c
}

// Each command first asks its broker for the active controller, and waits up to 5 s, which is enough for an election.
// If only another broker reaches a controller, the command uses that broker, because the first may have outdated
// metadata. If the quorum is lost later, the requests wait for their own time limits.
func TestCommandsWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := startThreeCombined(t)
	c.Kill(2, 3)
	c.Until("the end of the lease", func() bool { return c.Logged("partitions that may have a new leader") > 0 })
	cases := []struct {
		line string
		code int
		want string // a regular expression for the standard output
	}{
		{"topic list", 1, `\nt +2 +3 `},
		{"topic describe t", 1, `\n0 +1 +1,2,3 `},
		{"topic create refused", 1, `^$`},
		{"cluster brokers", 1, `(?s)\n1 .*\n2 .*\n3 `},
		{"group list", 1, ``},
		{"quorum", 1, `^$`},
		{"consume t", 1, `^committed\n$`},
		{"config show topic t --all", 0, `retention.ms`},
		{"doctor", 1, `(?s)no controller is active.*\[no-controller].*: 2\. \[no-leader].*: 2, 3\. \[under-min-isr]`},
	}
	var running []*rig.Program
	for _, x := range cases {
		running = append(running, rig.Launch(t, append(strings.Fields(x.line), "-b", c.Addr(1))...))
	}
	for i, x := range cases {
		p := running[i]
		all := p.AwaitExit(x.code)
		blamesSurvivor := strings.Contains(all, c.Addr(1)+" does not answer")
		if !regexp.MustCompile(x.want).MatchString(p.Stdout.String()) || !strings.Contains(all, "quorum") || blamesSurvivor {
			t.Errorf("%s prints:\n%s", x.line, all)
		}
	}

	c.Restart(2, 3)
	c.Must(c.WaitInSync(c.Ctx))
	if all := rig.Launch(t, "topic", "list", "-b", c.Addr(1)).AwaitExit(0); strings.Contains(all, "refused") {
		t.Errorf("a command that has failed took effect later:\n%s", all)
	}
}

// The other partition fails meanwhile, so the command asks for the leaders again. The broker then names none.
func TestConsumeWithoutQuorumReadsALongPartition(t *testing.T) {
	t.Parallel()
	c := startThreeCombined(t)
	writer := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	const records = 10 // each needs its own fetch
	for range records {
		c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: bytes.Repeat([]byte("x"), 600_000)}).FirstErr())
	}
	c.Kill(2, 3)
	c.Until("the end of the lease", func() bool { return c.Logged("partitions that may have a new leader") > 0 })
	consume := exec.CommandContext(c.Ctx, rig.Gregor(t).Server("").Path, "consume", "t", "-b", c.Addr(1))
	out, err := consume.StdoutPipe()
	c.Must(err)
	c.Must(consume.Start())
	lines, printed := bufio.NewScanner(out), 0
	for lines.Buffer(nil, 1<<20); lines.Scan(); printed++ {
		time.Sleep(100 * time.Millisecond) // a slow reader of the pipe
	}
	if err := consume.Wait(); err == nil || printed != 1+records {
		t.Errorf("%d records are printed, want %d and an error for the other partition: %v", printed, 1+records, err)
	}
}

func TestCommandsLeaveACutOffBroker(t *testing.T) {
	t.Parallel()
	c := startThreeCombined(t)
	c.Must(c.Isolate(1))
	c.Until("another leader", func() bool {
		id, _ := c.Leader("t", 0)
		return id > 1
	})
	describe, doctor := rig.Launch(t, "topic", "describe", "t", "-b", c.Addr(1)), rig.Launch(t, "doctor", "-b", c.Addr(1))
	if all := describe.AwaitExit(0); !strings.Contains(all, "reaches no controller") || !regexp.MustCompile(`\n0 +[23] `).MatchString(all) {
		t.Errorf("topic describe prints:\n%s", all)
	}
	if all := doctor.AwaitExit(1); !strings.Contains(all, "this broker cannot reach a controller") ||
		strings.Contains(all, "[no-controller]") {
		t.Errorf("doctor prints:\n%s", all)
	}
}
