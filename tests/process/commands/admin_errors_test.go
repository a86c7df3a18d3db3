package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// settles runs a line until it has the wanted outcome, because brokers learn of a change at different moments.
func (p *proxied) settles(line string, code int, stdout, stderr string) {
	p.t.Helper()
	var o outcome
	if !rig.Within(2*time.Minute, func() bool {
		time.Sleep(100 * time.Millisecond) // each attempt costs a process
		o = p.run(line)
		return o.code == code && regexp.MustCompile(stdout).MatchString(o.stdout) && regexp.MustCompile(stderr).MatchString(o.stderr)
	}) {
		o.want(code, stdout, stderr)
		p.t.FailNow()
	}
}

// awaitSeries waits until the metrics of a node match a regular expression.
func (p *proxied) awaitSeries(node int, pattern string) {
	p.t.Helper()
	rig.Until(p.t, "the series "+pattern, func() bool {
		page, err := p.Metrics(node)
		return err == nil && regexp.MustCompile(`(?m)^`+pattern).MatchString(page)
	})
}

func TestCommandsNameABrokerThatIsDown(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Controllers: 1, Topics: []rig.Topic{{Name: "t", Partitions: 2, Replicas: 1}},
		Properties: map[string]string{"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "2"}})
	leaderOf := func(topic string, partition int32) int {
		id, err := p.Leader(topic, int(partition))
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	p.fillPartitions("t", 2, 3)
	group := "a"
	for _, name := range []string{"a", "b"} { // their partitions differ, and each broker has one
		p.settles("group reset "+name+" t --to earliest --execute", 0, ``, ``)
		if leaderOf(ids.OffsetsTopic, staterecords.PartitionFor(name, 2)) == 1 {
			group = name
		}
	}
	p.settles("group describe "+group, 0, `Empty .* 6\n`, `^$`)
	p.Stop(2)
	const fenced, noLeader = `broker 2: it is down, so its log directories are not known; start it`, `-\d: LEADER_NOT_AVAILABLE: the partition has no leader; start .*: 2\n`
	p.settles("logdir list", 1, `STATE\n1 .*online\n$`, fenced)
	p.settles("kafka-log-dirs.sh --describe", 1, `from brokers 1\n\{"brokers":\[\{"broker":1,`, fenced)
	p.settles("group describe "+group, 1, `Empty .* -\n`, `t`+noLeader)
	p.settles("group list", 1, `Empty +-\n$`, `incomplete: __consumer_offsets`+noLeader)
	p.settles("config show broker 2", 1, `^$`, `broker 2: the broker does not exist, or is down`)
}

func TestStrayFoldersAndFreeSpaceAreShown(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Dir: filepath.Join(t.TempDir(), "data"), Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
	path := regexp.MustCompile(`"path":"([^"]+)".*"strays":\{"folders":0,"bytes":0\}`).FindStringSubmatch(p.run("logdir list -o json").want(0, ``, ``).stdout)
	if path == nil {
		t.Fatal("logdir list does not say that there are no strays")
	}
	folder := filepath.Join(path[1], "moved-0") // as if the partition had moved away while the broker was down
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, "00000000000000000000.log"), []byte(strings.Repeat("x", 500)), 0o600); err != nil {
		t.Fatal(err)
	}
	p.Stop(1)
	p.Restart(1)
	p.awaitSeries(1, `gregor_log_directory_stray_bytes\{directory=".+"\} 500$`)
	p.awaitSeries(1, `gregor_log_directory_free_bytes\{directory=".+"\} [1-9]`)
	p.settles("logdir list", 0, `online\nbroker 1: .* also has 500 B in 1 stray directory; delete .*/\*-stray `, `^$`)
	p.settles("doctor", 1, `has set 500 B aside .*\[data-set-aside\]`, ``)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].UsableBytes = 0
	}})
	p.settles("doctor", 1, `is full .*\*-stray have 500 B`, ``)
}

// Each command must succeed with the ACLs that its errors name, and with no others.
func TestErrorsNameTheMissingACLs(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}, Users: []rig.User{{Name: "admin", Password: "x", Super: true}, {Name: "ann", Password: "x"}}})
	as := func(user string) string {
		file := filepath.Join(t.TempDir(), user)
		text := fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=\"x\";", user)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return " --command-config " + file
	}
	admin, ann := as("admin"), as("ann")
	p.settles("group reset hidden t --to earliest --execute"+admin, 0, ``, ``)
	for _, c := range []struct{ line, fix string }{
		{"group delete hidden --execute", "delete --group GROUP"},
		{"config set topic t retention.ms=86400000 --execute", "alter-configs --topic TOPIC"},
		{"logdir list", "describe --cluster"},
	} {
		p.run(c.line+ann).want(1, `^$`, `_AUTHORIZATION_FAILED: the user needs .*'gregor acl allow User:NAME `+c.fix+`'\n$`)
		p.run("acl allow User:ann "+strings.NewReplacer("GROUP", "hidden", "TOPIC", "t").Replace(c.fix)+admin).want(0, ``, ``)
		p.settles(c.line+ann, 0, ``, ``)
	}
	p.run("user create User:bob"+admin).want(2, `^$`, `only ACLs have the prefix User:.* write bob\n`)
	p.run("quota set --user User:bob producer_byte_rate=1MB"+admin).want(2, `^$`, `only ACLs have the prefix User:`)
	p.run("quota unset --user User:bob"+admin).want(0, `0 quotas removed`, `only ACLs have the prefix User:`)
}

func TestAbortLeavesACommittedProducerAlone(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}})
	cl := p.direct(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
	commit := func() {
		t.Helper()
		err := cl.BeginTransaction()
		if err == nil {
			err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr()
		}
		if err == nil {
			err = cl.EndTransaction(t.Context(), kgo.TryCommit)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	commit()
	p.run("txn abort x --execute").want(0, `^x: there is no transaction to abort \(the state is \w+Commit\); nothing was changed\n$`, ``)
	if n := p.proxy.Count(kmsg.InitProducerID); n != 0 {
		t.Errorf("%d requests have fenced the producer", n)
	}
	commit()
}

func TestQueueWithoutMembersHasAnAge(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}, Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
	p.fillPartitions("t", 2, 2)
	p.settles("share create q t --from earliest", 0, ``, ``)
	p.awaitSeries(1, `gregor_sharegroup_oldest_unacknowledged_seconds\{partition="0",sharegroup="q",topic="t"\} 7\d\d\d\b`) // two hours
	p.settles("share list", 0, `\nq +Empty .* 4\n$`, `^$`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeShareGroupOffsets, Partitions: []int32{1}, Error: kerr.UnknownServerError})
	p.run("share list").want(1, `\nq +Empty .* -\n$`, `t-1: UNKNOWN_SERVER_ERROR`)
}
