package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func TestMain(m *testing.M) {
	rig.Main(m)
}

// This is a smaller version of the round trip in tests/interop. It uses only franz-go, so it needs no
// other language than Go. It also checks the end of the log after a restart.
func TestRoundTripInEveryCodec(t *testing.T) {
	t.Parallel()
	const count = 5000
	srv := rig.StartNode(t, nil)
	ctx := rig.Context(t)
	adm := kadm.NewClient(rig.Client(t, srv))
	for _, codec := range clients.Codecs {
		if _, err := adm.CreateTopic(ctx, 3, 1, nil, "clients-franz-go-"+codec); err != nil {
			t.Fatal(err)
		}
		r, err := clients.Franz(ctx, srv.Addr(), count, codec)
		if err != nil {
			t.Fatalf("%s: %v", codec, err)
		}
		if err := r.Check(count); err != nil {
			t.Errorf("%s: %v", codec, err)
		}
	}
	if code, err := srv.Term(time.Minute); err != nil || code != 0 {
		t.Fatalf("SIGTERM: code %d, %v\n%s", code, err, srv.Output())
	}
	if err := srv.Start(); err != nil {
		t.Fatal(err)
	}
	for _, codec := range clients.Codecs {
		if err := clients.Verify(ctx, srv.Addr(), "clients-franz-go-"+codec, codec, count); err != nil {
			t.Errorf("after the restart: %s: %v", codec, err)
		}
		// Both consumers have left, so the committed offsets are the ends of the partitions.
		committed, err := adm.FetchOffsetsForTopics(ctx, "group-franz-go-"+codec, "clients-franz-go-"+codec)
		if err != nil {
			t.Fatal(err)
		}
		sum := int64(0)
		committed.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
		if sum != count {
			t.Errorf("after the restart: %s: the group's offsets add up to %d, want %d", codec, sum, count)
		}
	}
}

func TestStopAndStartAgainKeepsEverything(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, nil)
	ctx := rig.Context(t)
	cl := rig.Client(t, srv)
	adm := kadm.NewClient(cl)
	retention := "123456"
	if _, err := adm.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": &retention}, "kept"); err != nil {
		t.Fatal(err)
	}
	for round := range 3 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "kept", Key: []byte("k"), Value: fmt.Append(nil, round)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if code, err := srv.Term(time.Minute); err != nil || code != 0 {
			t.Fatalf("SIGTERM: code %d, %v\n%s", code, err, srv.Output())
		}
		if err := srv.Start(); err != nil {
			t.Fatal(err)
		}
	}
	ends, err := adm.ListEndOffsets(ctx, "kept")
	if err != nil {
		t.Fatal(err)
	}
	total := int64(0)
	ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
	if total != 3 {
		t.Errorf("%d records, want 3", total)
	}
	cs, err := adm.DescribeTopicConfigs(ctx, "kept")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cs[0].Configs {
		if c.Key == "retention.ms" && c.MaybeValue() != retention {
			t.Errorf("retention.ms is %s after restarts, want %s", c.MaybeValue(), retention)
		}
	}
}

// A node that cannot start prints one line with the reason and exits with code 1. Each
// case breaks one thing in a valid configuration.
func TestMistakesAreNamed(t *testing.T) {
	t.Parallel()
	sw := rig.Gregor(t)
	running := rig.StartNode(t, nil)
	cases := []struct {
		name   string
		change func(t *testing.T, s *node.Server) []string // returns the properties that are changed in the valid configuration
		says   []string
	}{
		{"second node on the same directory", func(*testing.T, *node.Server) []string { return []string{"log.dirs=" + running.LogDir()} }, []string{running.LogDir()}},
		{"busy client port", func(t *testing.T, s *node.Server) []string {
			l, err := loopback.Listen(t, s.Addr())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { l.Close() })
			return nil
		}, []string{"PORT", "in use"}},
		{"property that is not a number", func(*testing.T, *node.Server) []string { return []string{"num.partitions=many"} }, []string{"num.partitions", "many"}},
		{"property out of range", func(*testing.T, *node.Server) []string { return []string{"num.partitions=0"} }, []string{"num.partitions", "0"}},
		{"directory of another node", func(*testing.T, *node.Server) []string { return []string{"node.id=7"} }, []string{"7", "1"}},
		{"directory of another cluster", func(t *testing.T, s *node.Server) []string {
			return []string{"log.dirs=" + s.LogDir() + "," + foreignFolder(t, s)}
		}, []string{foreignCluster, node.ClusterID}},
		{"directory that is not formatted", func(t *testing.T, s *node.Server) []string {
			return []string{"log.dirs=" + filepath.Join(s.Dir(), "empty")}
		}, []string{"format"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, err := node.New(sw, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			code, out := runToEnd(t, sw.Server(s.Config(), c.change(t, s)...))
			if code != 1 {
				t.Errorf("code %d, want 1; it said:\n%s", code, out)
			}
			for _, w := range c.says {
				w = strings.ReplaceAll(w, "PORT", s.Addr()[strings.LastIndex(s.Addr(), ":")+1:])
				if !strings.Contains(out, w) {
					t.Errorf("it does not say %q:\n%s", w, out)
				}
			}
			// Every start prints warnings about properties. There must be exactly one other line.
			told := 0
			for _, l := range strings.Split(strings.TrimSpace(out), "\n") {
				if !strings.Contains(l, " WARN ") {
					told++
				}
			}
			if told != 1 {
				t.Errorf("%d lines where one is due:\n%s", told, out)
			}
			if strings.Contains(out, "goroutine ") || strings.Contains(out, "panic") {
				t.Errorf("a stack trace is no message:\n%s", out)
			}
		})
	}
	if !running.Alive() {
		t.Error("the node that was there first has ended")
	}
}

const foreignCluster = "4L6g3nShT-eMCtK--X86sw"

// foreignFolder returns a new folder that is formatted like the folder of s, but for another cluster.
func foreignFolder(t *testing.T, s *node.Server) string {
	t.Helper()
	meta, err := os.ReadFile(filepath.Join(s.LogDir(), "meta.properties"))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(s.Dir(), "foreign")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(meta), node.ClusterID, foreignCluster)
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// runToEnd runs a command that must exit by itself.
func runToEnd(t *testing.T, cmd *exec.Cmd) (int, string) {
	t.Helper()
	p := rig.LaunchCommand(t, cmd)
	return p.ExitCode(), p.AwaitAnyExit()
}

func TestFormatRefusesAFormattedFolder(t *testing.T) {
	t.Parallel()
	sw := rig.Gregor(t)
	s, err := node.New(sw, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	code, out := runToEnd(t, sw.Format(s.Config(), node.ClusterID, "--standalone"))
	if code != 1 || !strings.Contains(out, s.LogDir()) || !strings.Contains(out, "--ignore-formatted") {
		t.Errorf("code %d; it must name the folder and the way out:\n%s", code, out)
	}
}

func TestReadyLineComesBeforeThePortAnswers(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, nil)
	if !strings.Contains(srv.Output(), srv.Addr()) {
		t.Errorf("the start does not say where it listens:\n%s", srv.Output())
	}
	if n := strings.Count(srv.Output(), "\n"); n > 20 {
		t.Errorf("%d lines for a start without news:\n%s", n, srv.Output())
	}
}
