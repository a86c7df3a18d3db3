package commands

import (
	"cmp"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

func TestShareScripts(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const groups, consume = "kafka-share-groups.sh ", "kafka-console-share-consumer.sh --topic a --group s --max-messages 3 --formatter-property print.delivery=true"
	p.run(groups+"--reset-offsets --group s --topic a --to-latest --execute").want(0, `\ns +a +0 +3\ns +a +1 +3\n$`, `^$`)
	p.run(groups+"--reset-offsets --group s --topic a:1 --to-earliest --execute").want(0, `NEW-OFFSET\ns +a +1 +0\n$`, `^$`)
	p.run(groups+"--reset-offsets --group s --all-topics --to-earliest --dry-run").want(0, `\ns +a +0 +0\ns +a +1 +0\n$`, `^$`)
	p.run(groups+"--describe --group s --group absent").want(0, `START-OFFSET +LAG\ns +a +0 +3 +\S+\ns +a +1 +0 +\S+\n\nError: .*group absent: \S+GroupIdNotFound`, `^$`)
	p.run(consume+" --release").want(0, `^Delivery:1\tv1\n`, `^Processed a total of 3 messages\n$`)
	p.run(consume).want(0, `^(Delivery:[2-5]\tv[135]\n){3}$`, `^Processed a total of 3 messages\n$`)
	p.settles(groups+"--describe --all-groups", 0, `\ns +a +1 +\d +0\n`, ``)
	p.settles(groups+"--list --state empty", 0, `^GROUP +STATE\ns +Empty\n$`, ``)
	p.run(groups+"--describe --group s --state --verbose").want(0, `GROUP-EPOCH +ASSIGNMENT-EPOCH +#MEMBERS\ns +127\S+  \(1\) +Empty +\d+ +\d+ +0\n`, `no active members`)

	p.failOnly(kmsg.DescribeShareGroupOffsets, "a", 0)
	p.run(groups+"--describe --group s").want(0, `\ns +a +0 +- +-\ns +a +1 +\d +\d\n`, `^Error: group s: a-0: `)
	p.failOnly(kmsg.ListOffsets, "a", 0)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterShareGroupOffsets, Name: "b", Partitions: []int32{1}, Error: kerr.TopicAuthorizationFailed})
	p.run(groups+"--reset-offsets --group s --topic a --topic b:1 --to-earliest --execute").want(1, `NEW-OFFSET\ns +a +1 +0\n$`, `a-0: .*\n.*b-1: \S+TopicAuthorizationException`)
	p.failOnly(kmsg.DeleteShareGroupOffsets, "b")
	p.run(groups+"--delete-offsets --group s --topic a --topic b").want(0, `\na +Successful\nb +Error: `, `^$`)

	p.proxy.Reset()
	p.run("kafka-consumer-groups.sh --reset-offsets --execute --group g --topic a --to-latest").want(0, ``, `^$`)
	p.run(groups+"--delete --group s --group g").want(0, `Group 'g' is not a share group(?s:.*)deleted successfully: 's'`, `^$`)
	p.run("kafka-groups.sh --list").want(0, `PROTOCOL +\ng +Classic +\n$`, `^$`)
}

func TestTransactionsScript(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const script = "kafka-transactions.sh "
	for id, topic := range map[string]string{"x": "a", "y": "b"} {
		cl := p.direct(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-time.Hour)}).FirstErr()); err != nil {
			t.Fatal(err)
		}
	}
	p.run(script+"list --transactional-id-pattern x").want(0, `TransactionState\t\nx +\t1 +\t\d+ +\tOngoing +\t\n$`, `^$`)
	p.run(script+"describe --transactional-id x").want(0, `\tOngoing +\t600000 +\t\d+ +\t\d+ +\ta-0 +\t\n$`, `^$`)
	p.run(script+"find-hanging --broker-id 1").want(0, `Duration\(min\)\t\n$`, `^$`)
	p.run(script+"list --topic a").want(1, `^$`, `unrecognized arguments: '--topic'`)

	p.failOnly(kmsg.ListTransactions, "")
	p.run(script+"list").want(1, ``, `^Failed to list transactions of broker 1: `)
	p.run(script+"find-hanging --topic a").want(1, `^$`, `UnknownServerException`)
	p.failOnly(kmsg.DescribeProducers, "a", 0)
	p.run(script+"abort --topic a --partition 0 --start-offset 3").want(1, `^$`, `^Failed to validate producer state for partition a-0: `)

	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListTransactions, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.ListTransactionsResponse).TransactionStates = nil // the coordinator has lost them
	}})
	p.run(script+"find-hanging --topic a").want(0, `\na +\t0 +\t\d+ +\t\d+ +\t-?\d+ +\t3 +\t\d+\t6\d +\t\n$`, `^$`)
	p.run(script+"find-hanging --topic a --max-transaction-timeout 600").want(0, `Duration\(min\)\t\n$`, `^$`)
	p.run(script+"abort --topic a --partition 0 --start-offset 3").want(0, `^$`, `^$`)
	p.run(script+"forceTerminateTransaction --transactionalId y").want(0, `^$`, `^$`)
	for _, topic := range []string{"a", "b"} {
		p.settles(script+"describe-producers --partition 0 --topic "+topic, 0, `StartOffset\t\n(.*\tNone +\t\n)+$`, ``)
	}
}

func TestLogDirsAndClientMetricsScripts(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Topics: []rig.Topic{{Name: "a", Partitions: 1}}})
	const dirs, metrics = "kafka-log-dirs.sh --describe ", "kafka-client-metrics.sh "
	p.settles(dirs+"--topic-list a --broker-list 2", 0, `from brokers 2\n\{"brokers":\[\{"broker":2,"logDirs":\[\{"partitions":\[\{"partition":"a-0","size":0,"offsetLag":0,"isFuture":false\}\],"error":null,"logDir":"[^"]+"\}\]\}\],"version":1\}\n$`, ``)
	p.run(dirs+"--broker-list 1,9").want(1, `^$`, `do not exist from --broker-list: 9\.`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Broker: 1, Top: true, Error: kerr.UnknownServerError})
	p.run(dirs).want(1, `from brokers 2\n\{"brokers":\[\{"broker":2,`, `^broker 1: \S+UnknownServerException`)

	p.run(metrics+"--alter --name m --metrics a.,b. --interval 15000").want(0, `^Altered client metrics config for m\.\n$`, `^$`)
	p.run(metrics+"--alter --name m --interval", "").want(0, `^Altered`, `^$`)
	p.settles(metrics+"--describe --name m", 0, `^Client metrics configs for m are:\n  interval.ms=300000\n  match=\n  metrics=a\.,b\.\n$`, ``)
	p.run(metrics+"--alter --generate-name --interval 1").want(1, `^Error while executing client metrics command : `, `^$`)
	p.run(metrics+"--delete --name m").want(0, `^Deleted`, `^$`)
	p.settles(metrics+"--list", 0, `^\n$`, ``)
}

func TestDelegationTokensScript(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Users: []rig.User{{Name: "ann", Password: "secret"}}, Properties: map[string]string{"delegation.token.secret.key": "key"}})
	login := inputFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="secret";`)
	run := func(line string) outcome {
		return runProgram(t, nil, nil, append([]string{"kafka-delegation-tokens.sh", "--bootstrap-server", p.Addr(1), "--command-config", login}, strings.Fields(line)...)...)
	}
	const row = `\n\S{22} (\S{88}) User:ann +User:ann +\[User:bob\] +(\d{4}-\d\d-\d\dT\d\d:\d\d ?){3}\n$`
	created := run("--create --max-life-time-period -1 --renewer-principal User:bob").want(0, row, `^$`)
	if t.Failed() {
		return
	}
	hmac := regexp.MustCompile(row).FindStringSubmatch(created.stdout)[1]
	run("--renew --renew-time-period 3600000 --hmac "+hmac).want(0, `\nCompleted renew operation. New expiry date : \d{4}-`, `^$`)
	run("--describe --owner-principal User:ann").want(0, `Total number of tokens : 1\n(?s:.*)`+row, `^$`)
	run("--expire --expiry-time-period -1 --hmac "+hmac).want(0, `\nCompleted expire operation`, `^$`)
	run("--renew --renew-time-period -1 --hmac "+hmac).want(1, `^Calling renew`, `DelegationTokenNotFoundException`)
}

func TestServerStartScript(t *testing.T) {
	t.Parallel()
	file, logs := rig.Formatted(t), t.TempDir()
	node := script(t, "kafka-server-start.sh "+file+" --override no.such.key=1")
	node.AwaitOutput("no.such.key")
	node.Send(syscall.SIGTERM)
	node.AwaitExit(0)

	start := func(args ...string) outcome {
		return runProgram(t, nil, []string{"LOG_DIR=" + logs}, append([]string{"kafka-server-start.sh"}, args...)...)
	}
	start(file, "other").want(1, `^$`, `^Found non argument parameters: other\n`)
	start("-daemon", file, "--override", "node.id=x").want(1, `^$`, `node\.id`)
}

func TestScriptsTakeOptionsOfKafka3(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	runProgram(t, strings.NewReader("old\n"), nil, "kafka-console-producer.sh", "--broker-list", p.proxy.Addr(1), "--topic", "b").want(0, `^$`, `^$`)
	runProgram(t, strings.NewReader(""), nil, "kafka-get-offsets.sh", "--broker-list", p.proxy.Addr(1), "--topic", "a").want(0, `^a:0:3\na:1:3\n$`, `^$`)
	p.run("kafka-console-consumer.sh --whitelist b|c --from-beginning --max-messages 1").want(0, `^old\n$`, `total of 1 `)
	p.run("kafka-configs.sh --alter --force --topic a --add-config retention.ms=86400000").want(0, `^Completed`, `^$`)
}
