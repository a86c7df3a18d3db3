package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// The exit codes are those of the tools of Apache Kafka 4.3.1, except that each failed reset exits with 1.
func TestScriptsExitLikeKafkasIfSomethingIsMissing(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const consumers, shares, streams = "kafka-consumer-groups.sh ", "kafka-share-groups.sh ", "kafka-streams-groups.sh "
	const reset = "--reset-offsets --execute --group absent "
	for _, c := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{consumers + "--describe --group absent", 0, `Group absent not found`, `^$`},
		{consumers + "--describe --group absent --members", 0, `Group absent not found`, `^$`},
		{consumers + "--delete --group absent", 0, `could not be deleted`, `^$`},
		{consumers + "--delete-offsets --group absent --topic a", 0, `\na +0 +Error: `, `^$`},
		{consumers + reset + "--topic absent --to-latest", 1, `^\nError: `, `^$`},
		{consumers + "--reset-offsets --dry-run --group absent --topic absent --to-latest", 0, `^\nError: `, `^$`},
		{consumers + reset + "--topic a --to-datetime noon", 1, `Unparseable date`, `^$`},
		{consumers + reset + "--topic a --by-duration soon", 1, `cannot be parsed`, `^$`},
		{consumers + reset + "--topic a --shift-by 1", 1, `^$`, `no current committed offset`},
		{consumers + "--list --command-config absent.properties", 0, `^\nError: .*absent.properties`, `^$`},
		{consumers + "--describe", 1, `^$`, `takes one of these options`},
		{shares + "--describe --group absent", 0, `GroupIdNotFoundException`, `^$`},
		{shares + "--delete --group absent", 0, `could not be deleted`, `^$`},
		{shares + "--delete-offsets --group absent --topic a", 0, `Error: `, `^$`},
		{shares + reset + "--topic absent --to-latest", 1, `^\nError: `, `UnknownTopicOrPartitionException`},
		{streams + "--describe --group absent", 1, `GroupIdNotFoundException`, `^$`},
		{streams + "--delete --group absent", 0, `could not be deleted`, `^$`},
		{streams + "--delete-offsets --group absent --input-topic a", 0, `Error: `, `^$`},
		{streams + reset + "--input-topic a --to-latest", 1, `not part of the group`, `^$`},
		{streams + reset + "--all-input-topics --to-latest", 1, `GroupIdNotFoundException`, `^$`},
		{"kafka-topics.sh --describe --topic absent", 1, `does not exist`, `^$`},
		{"kafka-get-offsets.sh --topic absent", 1, `^$`, `Could not match`},
		{"group describe absent", 1, `^$`, `GROUP_ID_NOT_FOUND`},
		{"group delete absent --execute", 1, ``, `absent`},
	} {
		p.run(c.line).want(c.code, c.stdout, c.stderr)
	}
	missing := inputFile(t, `{"partitions": [{"topic": "absent", "partition": 0, "offset": 1}]}`)
	p.run("kafka-delete-records.sh --offset-json-file", missing).want(0, `absent-0\terror: `, `^$`)
}

func TestScriptsExitLikeKafkasAfterAnError(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	p.failOnly(kmsg.ShareGroupDescribe, "s")
	p.run("kafka-share-groups.sh --reset-offsets --execute --group s --topic a --to-latest").want(1, `^$`, `.`)

	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].ErrorCode = kerr.KafkaStorageError.Code
	}})
	p.run("kafka-log-dirs.sh --describe").want(0, `"error":"\S+KafkaStorageException"`, `KafkaStorageException`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeUserSCRAMCredentials, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeUserSCRAMCredentialsResponse).Results[0].ErrorCode = kerr.DuplicateResource.Code
	}})
	p.run("kafka-configs.sh --describe --user ann").want(0, `Error retrieving SCRAM .*DuplicateResourceException`, `^$`)
}

func TestConsoleConsumerExitsWith0WithoutPermission(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{ACLs: []rig.ACL{{User: "*", Operation: "All", Resource: "Cluster"}}})
	p.run("kafka-console-consumer.sh --topic a").want(0, `^$`, `TopicAuthorizationException`)
	p.run("kafka-console-consumer.sh --topic a --group g").want(0, `^$`, `AuthorizationException`)
}

func TestConsoleConsumerExitsWith0AtAClosedPipe(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	reader.Close()
	var stderr strings.Builder
	cmd := programCommand(t, nil, p.words("kafka-console-consumer.sh --topic a --from-beginning")...)
	cmd.Stdout, cmd.Stderr = writer, &stderr
	if err := cmd.Run(); err != nil || !strings.Contains(stderr.String(), "Unable to write to standard out") {
		t.Errorf("%v: %s\nwant exit code 0 and a line about the output", err, &stderr)
	}
}

func TestScriptsAcceptWhatKafkasAccept(t *testing.T) {
	t.Parallel()
	p := startForScripts(t, nil)
	const consume = "kafka-console-consumer.sh --topic a --partition 0 --from-beginning --max-messages 2 --formatter org.apache.kafka.tools.consumer."
	p.run(consume+"LoggingMessageFormatter").want(0, `^v0\nv2\n$`, `total of 2 `)
	p.run(consume+"NoOpMessageFormatter").want(0, `^$`, `total of 2 `)
	for name, code := range map[string]int{"cluster": 0, "features": 0, "metadata-quorum": 0, "storage": 0, "transactions": 1, "topics": 1} {
		for _, option := range []string{"--help", "-h"} {
			runProgram(t, nil, nil, "kafka-"+name+".sh", option).want(code, ``, ``)
		}
	}
}

func TestFeaturesScriptAsksTheNamedNode(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ApiVersions, Broker: 2, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.ApiVersionsResponse).FinalizedFeaturesEpoch = 4711
	}})
	p.settles("kafka-features.sh describe --node-id 2", 0, `Epoch: 4711\n`, ``)
	p.run("kafka-features.sh describe --node-id 9").want(1, `^$`, `Node 9 is not running`)
}

// Kafka's system tests write a file with these six keys, which is no valid configuration of a node.
func TestAddControllerReadsOnlyKafkasKeys(t *testing.T) {
	t.Parallel()
	p, dir := startProxied(t, rig.Options{}), t.TempDir()
	const directoryID = "AAAAAAAAAAAAAAAAAAAAZA"
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("directory.id="+directoryID), 0o600); err != nil {
		t.Fatal(err)
	}
	add := func(changes string) outcome {
		text := fmt.Sprintf("node.id=7\nprocess.roles=controller\nmetadata.log.dir=%s\nadvertised.listeners=FIRST://127.0.0.7:1\n"+
			"listeners=FIRST://:2,SECOND://:3\ncontroller.listener.names=first,SECOND\n", filepath.ToSlash(dir))
		return p.run("kafka-metadata-quorum.sh add-controller --dry-run --command-config", inputFile(t, text+changes))
	}
	added := regexp.QuoteMeta("controller 7 with directory id " + directoryID + " and endpoints: FIRST://127.0.0.7:1, SECOND://localhost:3\n")
	add("").want(0, added, `^$`)
	add("num.partitions=many\nmetadata.log.dir=\nlog.dirs="+filepath.ToSlash(dir)+",other").want(0, added, `^$`)
	for changes, reason := range map[string]string{
		"node.id=-1":                      `node.id was negative`,
		"process.roles=broker":            `did not contain 'controller'`,
		"metadata.log.dir=":               `Neither metadata.log.dir nor log.dirs`,
		"controller.listener.names=":      `controller.listener.names was not found`,
		"controller.listener.names=THIRD": `controller listener name: THIRD`,
	} {
		add(changes).want(1, `^$`, reason)
	}
}
