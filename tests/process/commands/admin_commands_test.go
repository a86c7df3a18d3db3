package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
)

// fillPartitions writes n records to each of the first partitions of a topic. Record i is n-i hours old.
func (p *proxied) fillPartitions(topic string, partitions int32, n int) {
	p.t.Helper()
	var records []*kgo.Record
	for partition := range partitions {
		for i := range n {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.Now().Add(time.Duration(i-n) * time.Hour)})
		}
	}
	if err := p.direct(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(p.t.Context(), records...).FirstErr(); err != nil {
		p.t.Fatal(err)
	}
}

// commitZero creates groups that have committed the offset 0 in partition 0 of the topic t.
func (p *proxied) commitZero(groups ...string) {
	p.t.Helper()
	adm, at := kadm.NewClient(p.direct(kgo.RequestRetries(1000))), kadm.Offsets{}
	at.AddOffset("t", 0, 0, -1)
	var commits errgroup.Group
	commits.SetLimit(50)
	for _, name := range groups {
		commits.Go(func() error { return adm.CommitAllOffsets(p.t.Context(), name, at) })
	}
	if err := commits.Wait(); err != nil {
		p.t.Fatal(err)
	}
}

func TestGroupIsResetAndDeleted(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	p.fillPartitions("t", 2, 5)
	for _, line := range []string{"g", "g --to 1 --shift 1", "g --to soon", "g --to 1 --partition 0",
		"g --offsets t:0", "g --offsets t:0=1,t:0=2", "g --offsets t:0=1 --to 1", "g t --offsets t:0=1"} {
		p.run("group reset "+line).want(2, `^$`, ``)
	}
	p.run("group reset g t --to earliest").want(0, `t +0 +- +0 +5\n.*\ng: 2 partitions would be reset`, `It skips no record`)
	p.run("group reset g --to earliest --execute").want(1, `^$`, `no committed offsets`)
	p.run("group reset g t --shift 1 --execute").want(1, `0 of 2 partitions reset`, `t-0: the group has no committed offset`)
	p.run("group reset g t absent --to 150m --execute").want(1, `t +0 +- +3 +5\nt +1 +- +3 +5\ng: 2 of 3`, `(?s)^Cluster .*topic absent: UNKNOWN_TOPIC`)
	p.run("group reset g t --partition 1,7 --shift -9 --execute").want(1, `t +1 +3 +0 +5\n`, `t-7: UNKNOWN_TOPIC_OR_PARTITION`)
	p.run("group reset g --to 6 --execute").want(1, `0 of 2`, `t-1: the log ends at offset 5`)
	p.run("group reset g --offsets t:0=1,t:1=6").want(1, `t +0 +3 +1 +5\n.*\ng: 1 of 2`, `t-1: the log ends at offset 5`)
	p.run("group reset g --to 2999-01-01 -o json").want(0, `^\{"group":"g","executed":false,"partitions":\[\{"topic":"t","partition":0,"previous":3,"offset":5,"end":5,"skipped":2,"repeated":0\}.*in the future.*\n$`, `^$`)
	p.run("group list").want(0, `LAG\ng +classic +- +Empty +7\n$`, `^$`)

	for request := range 3 { // for the start, the end and the time
		p.proxy.Reset()
		p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListOffsets, Skip: request, Times: 1, Partitions: []int32{0}, Error: kerr.UnknownServerError})
		p.run("group reset g --to 90m --execute").want(1, `t +0 +3 +failed +-\nt +1 +\d +4 +5\ng: 1 of 2`, `t-0: UNKNOWN_SERVER_ERROR`)
	}
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListOffsets, Partitions: []int32{1}, Error: kerr.UnknownServerError})
	p.run("group describe g").want(1, `t +0 +3 +5 +2 +-\nt +1 +4 +- +- `, `group g: t-1: UNKNOWN_SERVER_ERROR`)
	p.run("group list").want(1, `Empty +-\n$`, `t-1: UNKNOWN_SERVER_ERROR`)
	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetCommit, Partitions: []int32{1}, Error: kerr.UnknownServerError})
	p.run("group reset g --to latest --execute").want(1, `g: 1 of 2 partitions reset`, `t-1: UNKNOWN_SERVER_ERROR`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetFetch, Error: kerr.UnknownServerError})
	p.run("group reset g t --to 0 --execute").want(1, `^$`, `committed offsets: UNKNOWN_SERVER_ERROR`)
	p.proxy.Reset()

	if err := p.direct(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("t")).PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	p.run("group reset active t --to latest").want(1, `^$`, `it has members`)
	p.run("share create queue t --from latest").want(0, ``, ``)
	p.run("group delete active absent g queue -o json --execute").want(1, `^\{"group":"g","result":"deleted"\}\n$`, `(?s)^Cluster .*absent: there is no such.*queue: it is a share group.*active: it has members`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeShareGroupOffsets, Partitions: []int32{1}, Error: kerr.UnknownServerError})
	p.run("share describe queue").want(1, `\nt +0 +5 .*\nt +1 +- `, `t-1: UNKNOWN_SERVER_ERROR`)
	p.run("share list").want(1, `\nqueue +Empty`, `t-1: UNKNOWN_SERVER_ERROR`)
}

func TestGroupListAsksEachBrokerOnce(t *testing.T) { testGroupList(t, 60) }

func TestScaleGroupList(t *testing.T) {
	slow.Scale(t)
	testGroupList(t, 10_000)
}

func testGroupList(t *testing.T, n int) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Topics: []rig.Topic{{Name: "t"}}})
	p.fillPartitions("t", 1, 3)
	names := []string{"a\x1b[31m\nforged"}
	for i := range n - 1 {
		names = append(names, fmt.Sprint("g", i))
	}
	p.commitZero(names...)
	began := time.Now()
	if got := p.run("group list").want(0, `LAG\na\\x1b\[31m\\nforged +classic`, `^$`).stdout; strings.Count(got, " 3\n") != n {
		t.Errorf("not all %d groups have the lag 3:\n%.3000s", n, got)
	}
	t.Logf("%d groups: %v", n, time.Since(began))
	for _, key := range []kmsg.Key{kmsg.ListGroups, kmsg.FindCoordinator, kmsg.OffsetFetch, kmsg.ListOffsets, kmsg.Metadata} {
		if got := p.proxy.Count(key); got > 20 {
			t.Errorf("%d requests %s for %d groups", got, key.Name(), n)
		}
	}
	p.run("group describe", names[0]).want(0, `\na\\x1b\[31m\\nforged +classic`, `^$`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListGroups, Broker: 2, Error: kerr.UnknownServerError})
	p.run("group list").want(1, `\ng\d+ +classic .* 3\n`, `^gregor: .*groups of broker 2: UNKNOWN_SERVER_ERROR.*\n$`)
}

func TestUserCommands(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Users: []rig.User{{Name: "admin", Password: "x"}}})
	dir := t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	login := write("admin.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="x";`)
	run := func(input, line string, more ...string) outcome {
		t.Helper()
		o := p.runWithInput(input, line, append(more, "--command-config", login)...)
		if strings.Contains(o.stdout+o.stderr, "secret") {
			t.Errorf("%s prints the password: %s%s", line, o.stdout, o.stderr)
		}
		return o
	}
	logsIn := func(password string, want bool) {
		t.Helper()
		a := scram.Auth{User: "ann", Pass: password}
		for _, m := range []kgo.Opt{kgo.SASL(a.AsSha256Mechanism()), kgo.SASL(a.AsSha512Mechanism())} {
			if err := p.direct(m).Ping(t.Context()); (err == nil) != want {
				t.Errorf("login with %q: %v", password, err)
			}
		}
	}
	run("", "user create ann secret").want(2, `^$`, `no password`)
	run("", "user create ann --iterations 5").want(2, `^$`, `from 4096`)
	run("\n", "user create ann").want(1, `^$`, `the password is empty`)
	run("secret\nsecret\n", "user create ann").want(1, `^$`, `one line`)
	run("secret\n", "user set-password ann").want(1, `^$`, `no such user`)
	run("secret 1\n", "user create ann --iterations 5000").want(0, `^ann: created\n$`, `^$`)
	run("secret\n", "user create ann").want(1, `^$`, `it exists`)
	logsIn("secret 1", true)
	run("", "user set-password ann --mechanism scram-sha-512 --password-file", write("password", "\xef\xbb\xbfsecret 2\r\n")).want(0, `^ann: changed\n$`, `^Cluster `)
	logsIn("secret 1", false)
	logsIn("secret 2", true)
	run("", "user list ann absent").want(1, `ITERATIONS\nann +SCRAM-SHA-256 +5000\nann +SCRAM-SHA-512 +5000\n$`, `user absent: there is no such user`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterUserSCRAMCredentials, Skip: 1, Times: 1, Error: kerr.UnknownServerError})
	run("secret 2", "user set-password ann").want(1, `^$`, `only SCRAM-SHA-256 has the new password`)
	run("", "user delete absent ann -o json").want(1, `^\{"user":"ann",.*"result":"deleted"\}\n$`, `(?s)^Cluster .*absent`)
	logsIn("secret 2", false)
}

func TestQuotaCommands(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{})
	for _, line := range []string{"producer_byte_rate=1", "--user a producer_byte_rate=10Mb", "--user a producer_byte_rate=0", "--user a request_percentage=NaN",
		"--user a connection_creation_rate=1", "--user a --default-user producer_byte_rate=1", "--user a --default-ip connection_creation_rate=1"} {
		p.run("quota set "+line).want(2, `^$`, ``)
	}
	p.run("quota set --user ann producer_byte_rate=10MiB/s request_percentage=12.5%").want(0, `2 quotas set\n$`, `^$`)
	p.run("quota set --user ann --default-client-id consumer_byte_rate=1.5MB -o json").want(0, `^\{"entity":\{"client-id":null,"user":"ann"\},"key":"consumer_byte_rate","value":1500000\}\n$`, `^$`)
	p.run("quota set --ip 127.0.0.9 connection_creation_rate=20").want(0, `1 quota set`, `^$`)
	p.run("quota set producer_byte_rate=7 --client-id", "a\tb").want(0, ``, `^$`)
	p.run("quota list").want(0, `LIMIT\nann +\(default\) +- +consumer_byte_rate +1500 KB/s\nann +- +- +producer_byte_rate +10 MiB/s\nann .* 12.5%\n- +a\\tb .* 7 B/s\n- +- +127.0.0.9 .* 20/s\n$`, `^$`)
	p.run("quota unset --user ann consumer_byte_rate").want(0, `^0 quotas removed\n$`, `^Cluster `)
	p.run("quota unset --user ann").want(0, `2 quotas removed\n$`, ``)
	p.run("quota list --user ann").want(0, `LIMIT\nann +\(default\).*\n$`, `^$`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterClientQuotas, Error: kerr.UnknownServerError})
	p.run("quota set --default-user producer_byte_rate=1GB").want(1, `^$`, `UNKNOWN_SERVER_ERROR`)
	p.run("quota unset --ip 127.0.0.9").want(1, `^$`, `UNKNOWN_SERVER_ERROR`)
}

func TestLogDirCommands(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, LogDirs: 2, Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	p.fillPartitions("t", 2, 3) // acks=all, so both brokers have both replicas afterwards
	var dirs [2]logdir.Dir
	lines := json.NewDecoder(strings.NewReader(p.run("logdir list --broker 1 -o json").want(0, ``, `^$`).stdout))
	for i := range dirs {
		if err := lines.Decode(&dirs[i]); err != nil || dirs[i].FreeBytes <= 0 {
			t.Fatalf("%+v, %v", dirs[i], err)
		}
	}
	first, second := dirs[0].Path, dirs[1].Path
	p.run("logdir move t --broker 1 --partition 0 --to", first).want(0, ``, `^$`) // the broker may have put both into one directory
	p.run("logdir move t --broker 1 --partition 1 --to", second).want(0, ``, `^$`)
	p.run("logdir list --broker 1").want(0, `STATE\n(1 +\S+ +1 +[1-9]\d+ B .*online\n){2}$`, `^$`)
	p.run("logdir move t --to", second).want(2, `^$`, `--broker`)
	p.run("logdir move t --broker 1 --to /absent").want(1, `^$`, `has no log directory /absent; it has`)
	p.run("logdir cordon --broker 1", second+"/").want(0, `online\n.*cordoned\n$`, `^Cluster `)
	p.run("logdir move t --broker 1 --to", second).want(1, `^$`, `is cordoned`)
	p.run("logdir cordon --broker 1").want(0, `cordoned\n.*cordoned\n$`, ``)
	p.run("logdir uncordon --broker 1", second).want(0, `cordoned\n.*online\n$`, ``)
	p.run("logdir move t --broker 1 --partition 0,1,5 --to", second).want(1, `(?s)moved.*unchanged|unchanged.*moved`, `no replica of t-5`)
	p.run("logdir uncordon --broker 1").want(0, `\n1 +\S+ +0 +0 B .*online\n1 +\S+ +2 .*online\n$`, ``)
	p.run("config show broker 1").want(0, `SOURCE\n$`, ``)
	p.run("logdir list --replicas --topic t,absent --broker 1,9").want(1, `STATE\n.* t +0 .*current\n.* t +1 .*current\n$`, `(?s)broker 9: it does not exist.*topic absent`)

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterReplicaLogDirs, Partitions: []int32{0}, Error: kerr.UnknownServerError})
	p.run("logdir move t --broker 1 --no-wait --to", first).want(1, `RESULT\nt +1 .*moving\n$`, `t-0: UNKNOWN_SERVER_ERROR`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Broker: 2, Top: true, Error: kerr.UnknownServerError})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Broker: 1, Name: first, Error: kerr.KafkaStorageError})
	p.run("logdir list").want(1, `failed\n1 .*online\n$`, `(?s)broker 2: UNKNOWN_SERVER_ERROR.*KAFKA_STORAGE_ERROR`)
}

func TestChangesPrintJSONAndTheirFailedParts(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}},
		Properties: map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"}})
	p.run("config set topic t retention.ms=86400000 -o json").want(0, `^\{"key":"retention.ms","result":"set"\}\n$`, `^Cluster `)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.CreateACLs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.CreateACLsResponse).Results[0].ErrorCode = kerr.UnknownServerError.Code
	}})
	p.run("acl allow User:a read write -o json --group", "x\ny").want(1, `^\{.*"operation":"WRITE".*\}\n$`, `READ: UNKNOWN_SERVER_ERROR`)
	p.run("acl list").want(0, `GROUP +x\\ny +LITERAL`, `^$`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DeleteACLs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DeleteACLsResponse).Results[0].MatchingACLs[0].ErrorCode = kerr.UnknownServerError.Code
	}})
	p.run("acl remove User:a --group", "x\ny").want(1, `^1 entry removed\n$`, `(?s)^Cluster .*UNKNOWN_SERVER_ERROR`)

	cl := p.direct(kgo.TransactionalID("x\ny"), kgo.TransactionTimeout(10*time.Minute))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeProducers, Name: "t", Error: kerr.UnknownServerError})
	p.run("txn list").want(1, `\nx\\ny +Ongoing .* t-0:-\n$`, `t-0: UNKNOWN_SERVER_ERROR`)
	p.proxy.Reset()
	p.run("txn abort --hanging 0 --execute").want(1, `^$`, `producer 0: no hanging transaction`)
	p.run("txn abort -o json absent --execute", "x\ny").want(1, `^\{"transactionalId":"x\\ny","producerId":\d+,"aborted":true,"fenced":true\}\n$`, `(?s)^Cluster .*absent: TRANSACTIONAL_ID_NOT_FOUND`)
}
