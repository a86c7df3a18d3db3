package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// inputFile writes a file as a Windows program saves it: with a byte order mark and CRLF.
func inputFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(name, []byte("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// startForScripts starts one node with the topics a and b. Both partitions of a have three records.
func startForScripts(t *testing.T, properties map[string]string) *proxied {
	t.Helper()
	p := startProxied(t, rig.Options{Properties: properties, Topics: []rig.Topic{{Name: "a", Partitions: 2}, {Name: "b", Partitions: 3}}})
	cl := p.direct(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int32(6) {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Partition: i % 2, Value: fmt.Append(nil, "v", i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// failOnly replaces the faults of the proxy by one that gives an error, which clients do not retry, to a name or to
// some of its partitions.
func (p *proxied) failOnly(key kmsg.Key, name string, partitions ...int32) {
	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: key, Name: name, Partitions: partitions, Top: name == "", Error: kerr.UnknownServerError})
}

func TestConsumerGroupsScriptGuessesNothing(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const reset, describe = "kafka-consumer-groups.sh --reset-offsets --execute --group g ", "kafka-consumer-groups.sh --describe "
	p.run(reset+"--group h --from-file", inputFile(t, "a, 0, 1\n\n \"a\", 1 ,2\n  \n")).want(0, `\ng +a +0 +1\ng +a +1 +2\nh +a +0 +1\nh +a +1 +2\n$`, `^$`)
	p.run(reset+"--from-file", inputFile(t, "a,0,3\na,1,x\n")).want(1, `input, line 2: write topic,partition,offset`, `^$`)
	p.run(reset+"--from-file", inputFile(t, "other,a,0,3\n")).want(1, `No reset plan for group g found`, `^$`)
	p.run(reset+"--topic a:0,7 --to-latest").want(1, `The partitions "a-7" do not exist`, `^$`)

	p.failOnly(kmsg.OffsetFetch, "g")
	p.run(reset+"--topic a --to-current").want(1, `^\nError: .*UnknownServerException`, `^$`)
	p.failOnly(kmsg.ListOffsets, "a", 1)
	p.run(reset+"--topic a --to-earliest").want(1, `NEW-OFFSET\ng +a +0 +0\n$`, `^Error: group g: a-1: \S+UnknownServerException`)
	p.run(describe+"--group g").want(0, `\ng +a +0 +0 +3 +3 .*\ng +a +1 +2 +- +- (?s:.*)a-1: \S+UnknownServerException`, ``)
	p.failOnly(kmsg.OffsetCommit, "a", 0)
	p.run(reset+"--all-topics --to-offset 9").want(1, `NEW-OFFSET\ng +a +1 +3\n$`, `a-0: \S+UnknownServerException.*\nWARN: New offset \(9\)`)
	p.failOnly(kmsg.OffsetDelete, "a", 1)
	p.run("kafka-consumer-groups.sh --delete-offsets --group h --topic a --topic absent").want(0, `\na +0 +Successful *\na +1 +Error: .*\nabsent +- +Error: `, `^$`)
	p.failOnly(kmsg.ListGroups, "")
	p.run("kafka-consumer-groups.sh --delete --all-groups").want(0, `^\nError: .*UnknownServerException`, `^$`)
	p.run("kafka-groups.sh --list").want(1, `^Error while executing groups command : .*UnknownServerException`, `^$`)

	p.proxy.Reset()
	p.run("kafka-groups.sh --list --consumer").want(0, `^GROUP +TYPE +PROTOCOL +\ng +Classic +\n`, `^$`)
	p.run(describe+"--group absent --group g --state").want(0, `\ng +127\S+  \(1\) +- +Empty +0\n(?s:.*)Group absent not found`, `has no active members`)
	p.run("kafka-consumer-groups.sh --delete --group absent --group g").want(0, `Group 'absent' could not be deleted(?s:.*)deleted successfully: 'g'`, `^$`)
}

func TestTopicScriptsReportEachError(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	p.run("kafka-topics.sh --describe --exclude-internal --partition-size-limit-per-response 1").
		want(0, `^Topic: a\t.*PartitionCount: 2\t.*\n(\tTopic: a.*\n){2}Topic: b\t.*PartitionCount: 3\t.*\n(\tTopic: b.*\n){3}$`, `^$`)
	p.failOnly(kmsg.DescribeTopicPartitions, "a")
	p.run("kafka-topics.sh --describe --topic a,b").want(1, `^Topic: b\t(?s:.*)\nError while executing topic command : a: `, `^$`)
	p.failOnly(kmsg.DescribeConfigs, "a")
	p.run("kafka-topics.sh --describe --topic a,b --at-min-isr-partitions").want(1, `^(\tTopic: b.*\n){3}Error while executing topic command : a: `, `^$`)
	p.run("kafka-configs.sh --describe --entity-type topics").want(1, `Dynamic configs for topic b are`, `topic a: \S+UnknownServerException`)
	p.failOnly(kmsg.ListOffsets, "a", 0)
	p.run("kafka-get-offsets.sh --topic a").want(0, `^a:1:3\n$`, `^Skip getting offsets for topic-partition a-0 `)
	p.failOnly(kmsg.ElectLeaders, "a", 0)
	both := inputFile(t, `{"partitions": [{"topic": "a", "partition": 0, "offset": 1},`+"\n"+`{"topic": "a", "partition": 1, "offset": 2}]}`)
	p.run("kafka-leader-election.sh --election-type preferred --path-to-json-file", both).want(1, `partition: a-0: (?s:.*)already elected for partitions a-1`, `could not be elected`)

	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			t.Partitions[0].Leader, t.Partitions[0].ErrorCode = -1, kerr.LeaderNotAvailable.Code
		}
	}})
	p.run("kafka-delete-records.sh --offset-json-file", both).want(0, `a-0\terror: \S+LeaderNotAvailableException.*\npartition: a-1\tlow_watermark: 2\n$`, `^$`)
	p.run("kafka-delete-records.sh --offset-json-file", inputFile(t, `{"partitions": [{"topic": "a", "partition": 1}]}`)).want(1, `^$`, `Missing offset field`)

	p.failOnly(kmsg.CreatePartitions, "a")
	p.run("kafka-topics.sh --alter --topic a,b --partitions 3").want(1, `^Error .* : a: .*\nError .* : b: .*\n$`, `^$`)
	p.failOnly(kmsg.DeleteTopics, "b")
	p.run("kafka-topics.sh --delete --topic a,b").want(1, `^Error .* : b: .*\n$`, `^$`)
}

func TestNewReplicaIsNotUnderReplicated(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "a", Partitions: 2}}})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeTopicPartitions, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for i := range 2 {
			resp.(*kmsg.DescribeTopicPartitionsResponse).Topics[0].Partitions[i].Replicas = []int32{2, 1}
		}
	}})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListPartitionReassignments, Change: func(req kmsg.Request, resp kmsg.Response) {
		if req.(*kmsg.ListPartitionReassignmentsRequest).Topics == nil {
			resp.(*kmsg.ListPartitionReassignmentsResponse).Topics = []kmsg.ListPartitionReassignmentsResponseTopic{{Topic: "a",
				Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{Replicas: []int32{2, 1}, AddingReplicas: []int32{2}, RemovingReplicas: []int32{1}}}}}
		}
	}})
	p.run("kafka-topics.sh --describe --topic a --under-replicated-partitions").want(0, `^\tTopic: a\tPartition: 1\t.*\n$`, `^$`)
	p.run("kafka-topics.sh --describe --topic a").want(0, `ReplicationFactor: 1\t.*\n.*Partition: 0\t.*Adding Replicas: 2\tRemoving Replicas: 1\t`, `^$`)
}

func TestScriptsForTheClusterFail(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{ACLs: []rig.ACL{{User: "*", Operation: "All", Resource: "Cluster"}}})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.CreateACLs, Times: 1, Error: kerr.InvalidTopicException})
	p.run("kafka-acls.sh --add --allow-principal User:x --topic a --topic b").want(1, `Error while .*\.InvalidTopicException: .*\nAdding ACLs .*name=b`, `^$`)
	p.run("kafka-acls.sh --remove --topic b").want(1, `Are you sure`, `add --force`)
	for key, line := range map[kmsg.Key]string{kmsg.DescribeQuorum: "kafka-metadata-quorum.sh describe --status", kmsg.DescribeCluster: "kafka-cluster.sh list-endpoints",
		kmsg.UpdateFeatures: "kafka-features.sh upgrade --feature share.version=1 --dry-run", kmsg.DescribeClientQuotas: "kafka-configs.sh --describe --entity-type clients"} {
		p.failOnly(key, "")
		p.run(line).want(1, ``, `UnknownServerException|operation\(s\) failed`)
	}
}

func TestConsoleScriptsCountWhatIsWritten(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const produce = "kafka-console-producer.sh --topic b --reader-property parse.key=true --reader-property key.separator=:"
	p.runWithInput("\ufeffk:1\r\nk:2\r\nbad\r\nk:3\r\n", produce).want(1, `^$`, `line number 3`)
	p.run("kafka-console-consumer.sh --topic b --from-beginning --max-messages 2 --formatter-property print.key=true").want(0, `^k\t1\nk\t2\n$`, `total of 2 messages`)
	p.run("kafka-console-consumer.sh --topic b --formatter org.example.Mine").want(1, `^$`, `--formatter: gregor has no Java class`)

	// The input stays open, so only the signal can end the script.
	script := p.startCommand(produce)
	fmt.Fprint(script.stdin, "k:4\nk:unfinished")
	p.run("kafka-console-consumer.sh --topic b --from-beginning --max-messages 3").want(0, `^1\n2\n4\n$`, ``)
	script.Send(syscall.SIGINT)
	outcomeOf(script.Program).want(1, ``, `Interrupted: 1 of the 1 lines`)

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetCommit, Error: kerr.GroupAuthorizationFailed})
	p.run("kafka-console-consumer.sh --topic a --group g --from-beginning --max-messages 1").want(0, `^v\d\n$`, `not committed`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Error: kerr.InvalidRecord})
	p.runWithInput("k:5\n", produce).want(1, `^$`, `InvalidRecordException.*\n1 of 1 records were not written`)
}

func TestBrokerAPIVersionsScript(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{})
	const script = "kafka-broker-api-versions.sh"
	p.run(script).want(0, `(?s)^\S+ \(id: 1 rack: null isFenced: false\) -> \(\n\tProduce\(0\): 0 to \d+ \[usable: \d+\],\n.*\tPushTelemetry\(72\): UNSUPPORTED,\n.*\]\n\)\n$`, `^$`)
	p.failOnly(kmsg.DescribeCluster, "")
	p.run(script).want(1, `^$`, `.`)
}
