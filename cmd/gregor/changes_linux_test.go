package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// Each command is also run in earnest, which shows that the test would see its change.
func TestDryRunsChangeNothing(t *testing.T) {
	dir := folderWithControllers(t)
	rig.Run(t, func(t *testing.T) {
		s := newChangeSite(t, dir)
		for _, c := range changes {
			if c.line == "cluster moves --cancel" {
				s.beginEndlessMove()
			}
			if c.line == "cluster elect-leaders" {
				s.preferAFollower()
			}
			if c.line != "quorum add 5" { // WaitInSync waits until all controllers vote
				s.Must(s.WaitInSync(s.Ctx))
			}
			s.Await(func() error { // the last change may not be complete yet
				out, changed, err := s.run(c.line+" --dry-run", "")
				if changed != "" {
					t.Fatalf("%s --dry-run: %s", c.line, changed)
				}
				if err != nil || strings.Contains(out, " 0 letters") || strings.Contains(c.line, "__") != strings.Contains(out, "is an internal topic") {
					return fmt.Errorf("%s --dry-run: %v\n%s", c.line, err, out)
				}
				return nil
			})
			if c.conduct == insists {
				if out, changed, err := s.run(c.line, ""); changed != "" || !errors.Is(err, command.ErrUnconfirmed) {
					t.Fatalf("%s in a script changes %q: %v\n%s", c.line, changed, err, out)
				}
			}
			out, changed, err := s.run(c.line, "\n")
			if (changed != "") != (c.conduct == acts) || errors.Is(err, command.ErrDeclined) != (c.conduct == asks || c.conduct == insists) {
				t.Fatalf("%s at a terminal changes %q: %v\n%s", c.line, changed, err, out)
			}
			if strings.HasPrefix(c.line, "topic delete") {
				out, changed, err = s.run(c.line, "y\n")
			} else if c.conduct == asks {
				out, changed, err = s.run(c.line, "")
			} else if c.conduct != acts {
				out, changed, err = s.run(c.line+" --execute", "n\n")
			}
			if changed == "" || err != nil && c.line != "cluster unregister-controller 9" {
				t.Fatalf("%s in earnest changes %q: %v\n%s", c.line, changed, err, out)
			}
		}
	})
}

// changeSite is a cluster and a folder in which each of the changes is possible.
type changeSite struct {
	*rig.Rig
	places map[string]string // the variables in the lines
	other  *rig.Rig          // the source of the mirror
}

// folderWithControllers returns a folder with the properties of a stopped controller, and of one that is not formatted.
func folderWithControllers(t *testing.T) string {
	dir := t.TempDir()
	old := rig.StartOnSockets(t, rig.Options{Dir: dir + "/old"})
	logs, err := filepath.Glob(dir + "/old/*/*/__cluster_metadata-0")
	old.Must(err)
	old.Stop(1)
	for name, data := range map[string]string{"old": filepath.Dir(logs[0]), "new": dir + "/new"} {
		old.Must(os.WriteFile(dir+"/"+name+".properties", fmt.Appendf(nil, "node.id=1\nprocess.roles=controller\ncontroller.listener.names=C\n"+
			"listeners=C://%s\ncontroller.quorum.bootstrap.servers=%[1]s\nlog.dirs=%s\n", old.Addr(1), data), 0o600))
	}
	return dir
}

func newChangeSite(t *testing.T, dir string) changeSite {
	s := changeSite{rig.Start(t, rig.Options{Nodes: 2, Controllers: 3, LogDirs: 2, SchemaRegistry: true, Properties: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"default.replication.factor": "1", "min.insync.replicas": "1", "offsets.topic.replication.factor": "1",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"controller.quorum.auto.join.enable": "false", "auto.leader.rebalance.enable": "false",
	}}), map[string]string{"DIR": dir}, rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "copied", Partitions: 1}}})}
	s.Must(os.WriteFile(filepath.Join(dir, "s.avsc"), []byte(orderSchema), 0o600))
	s.Must(os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte("topics: [{name: applied}]\nqueues: [{name: applied, topics: [jobs], from: latest}]"), 0o600))
	s.CreateTopic("jobs", nil, []int32{1})
	s.CreateTopic("uneven", nil, slices.Repeat([][]int32{{1}}, 12)...)
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "jobs"}, &kgo.Record{Topic: "jobs"}).FirstErr())
	s.Await(func() error {
		_, _, err := s.run("share create workers jobs --from earliest --retry-delay 10min --dead-letter-topic dlq.jobs", "")
		return err
	})
	worker := s.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	for released := 0; released < 2; s.Must(worker.FlushAcks(s.Ctx)) {
		s.Must(s.Ctx.Err())
		worker.PollFetches(s.Ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckRelease); released++ })
	}
	worker.Close()
	producer := s.NewClient(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	s.Must(producer.BeginTransaction())
	s.Must(producer.ProduceSync(s.Ctx, &kgo.Record{Topic: "uneven"}).FirstErr())
	disks, err := s.Admin.DescribeBrokerLogDirs(s.Ctx, 1, nil)
	s.Must(err)
	s.places["DISK"] = disks.Sorted()[0].Dir
	metadata, err := s.Admin.BrokerMetadata(s.Ctx)
	s.Must(err)
	s.places["CLUSTER"] = metadata.Cluster
	return s
}

func (s changeSite) preferAFollower() {
	s.CreateTopic("reordered", nil, []int32{1, 2})
	_, err := s.Admin.AlterPartitionAssignments(s.Ctx, kadm.AlterPartitionAssignmentsReq{"reordered": {0: {2, 1}}})
	s.Must(err)
	s.Until("an election is possible", func() bool {
		out, _, _ := s.run("cluster elect-leaders", "")
		return strings.Contains(out, "possible")
	})
}

func (s changeSite) beginEndlessMove() {
	s.CreateTopic("moving", map[string]string{"min.insync.replicas": "1"}, []int32{1})
	s.Stop(2)
	_, err := s.Admin.AlterPartitionAssignments(s.Ctx, kadm.AlterPartitionAssignmentsReq{"moving": {0: {2}}})
	s.Must(err)
}

// run runs a command, at a terminal if there is an answer. It returns the output, and the requests and files that are changes.
func (s changeSite) run(line, answer string) (output, changed string, err error) {
	var out, changing rig.Output
	root, before := newRootCommand(), s.files()
	root.SetArgs(strings.Fields(os.Expand(line, func(name string) string { return s.places[name] })))
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetIn(strings.NewReader("text\n"))
	if answer != "" && !readsInput.MatchString(line) {
		terminal := s.openTerminal(answer)
		root.SetIn(terminal)
		root.SetErr(terminal)
	}
	ctx, cancel := context.WithCancel(s.Ctx)
	defer cancel()
	if strings.HasPrefix(line, "mirror run") {
		defer time.AfterFunc(5*time.Second, cancel).Stop()
	}
	if s.other != nil {
		ordinary, _, _ := root.Find([]string{"mirror"})
		root.RemoveCommand(ordinary)
		root.AddCommand(cli.MirrorCommandWith(map[string]dial.Connection{"other": recordChanges(s.other, &changing)}))
	}
	err = root.ExecuteContext(cli.WithConnection(ctx, recordChanges(s.Rig, &changing)))
	if s.files() != before {
		fmt.Fprint(&changing, "files")
	}
	return out.String(), changing.String(), err
}

func recordChanges(r *rig.Rig, names io.Writer) dial.Connection {
	connect := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := r.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return changeRecorder{c, names}, nil
	}
	return dial.Connection{Brokers: []string{r.Addr(1)}, Dialer: &conn.Dialer{Timeout: time.Minute, Connect: connect}}
}

var readsInput = regexp.MustCompile(`^(produce|user create|user set-password) `)

func (s changeSite) files() (list string) {
	s.Must(filepath.Walk(s.places["DIR"], func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			list += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	}))
	return list
}

// openTerminal returns a pseudoterminal at which a text has been typed.
func (s changeSite) openTerminal(typed string) *os.File {
	open := func(name string) *os.File {
		f, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
		s.Must(err)
		s.T.Cleanup(func() { f.Close() })
		return f
	}
	keyboard := open("/dev/ptmx")
	s.Must(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	s.Must(err)
	terminal := open(fmt.Sprint("/dev/pts/", n))
	_, err = keyboard.WriteString(typed)
	s.Must(err)
	return terminal
}

// changeRecorder writes down the name of each request that can change something. A client writes one request at a time.
type changeRecorder struct {
	net.Conn
	names io.Writer
}

var changesRegistry = regexp.MustCompile(`^(PUT|DELETE|POST /subjects/[^/ ]+/versions)`)

var onlyReads = regexp.MustCompile(`Describe|^List|^(ApiVersions|Fetch|OffsetFetch|OffsetForLeaderEpoch|FindCoordinator|GetTelemetrySubscriptions)$`)

func (c changeRecorder) Write(frame []byte) (int, error) {
	if frame[0] != 0 { // HTTP
		fmt.Fprintf(c.names, "%s", changesRegistry.Find(frame))
		return c.Conn.Write(frame)
	}
	header := kbin.Reader{Src: frame[4:]}
	req := kmsg.RequestForKey(header.Int16())
	req.SetVersion(header.Int16())
	header.Int32()
	if header.NullableString(); req.IsFlexible() {
		kmsg.SkipTags(&header)
	}
	if err := req.ReadFrom(header.Src); err != nil {
		return 0, err
	}
	name, validates := kmsg.NameForKey(req.Key()), reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	harmless := onlyReads.MatchString(name) || validates.IsValid() && validates.Bool()
	if metadata, ok := req.(*kmsg.MetadataRequest); ok {
		harmless = !metadata.AllowAutoTopicCreation
	}
	if deletion, ok := req.(*kmsg.DeleteTopicsRequest); ok {
		harmless = len(deletion.Topics)+len(deletion.TopicNames) == 0
	}
	if !harmless {
		fmt.Fprint(c.names, name, " ")
	}
	return c.Conn.Write(frame)
}
