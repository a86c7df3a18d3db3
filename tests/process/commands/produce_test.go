package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// savedByPowerShell returns a text in UTF-16, with a byte order mark and CRLF.
func savedByPowerShell(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		out = append(out, byte(unit), byte(unit>>8))
	}
	return string(out)
}

func TestProduceWritesEveryGoodLine(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	p.runWithInput("\ufeffa:1\r\n\r\n", "produce t -k : --partition 1").want(0, `^t: 1 record written\n$`, `^$`)
	p.runWithInput(savedByPowerShell("zoë:2\n"), "produce t -k : --partition 1").want(0, `1 record`, `^$`)
	p.runWithInput("b:3\nbad\nc:"+strings.Repeat("x", 2<<20)+"\nd:4", "produce t -k : --partition 1 -H h=v=w -o json").
		want(1, `^\{"records":2,"topic":"t"\}\n$`, `(?s)line 2: there is no key separator.*line 3: MESSAGE_TOO_LARGE.*2 lines were bad or refused, and not written: lines 2-3\n$`)
	p.run("consume t -k = --partition 1").want(0, `^a=1\nzoë=2\nb=3\nd=4\n$`, ``)
	p.run("consume t --from -1 -o json").want(0, `"headers":\[\{"key":"h","value":"v=w"\}\]`, ``)

	p.runWithInput("x", "produce absent").want(1, `^$`, `gregor topic create absent`)
	p.runWithInput("x", "produce t --partition 2").want(1, `^$`, `no partition 2`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Error: kerr.TopicAuthorizationFailed})
	p.runWithInput("x", "produce t").want(1, `0 records written`, `(?s)line 1: TOPIC_AUTHORIZATION_FAILED.*gregor acl allow User:NAME write --topic t`)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.InitProducerID, Error: kerr.ClusterAuthorizationFailed})
	p.runWithInput("x", "produce t").want(1, `0 records written`, `(?s)CLUSTER_AUTHORIZATION_FAILED.*gregor acl allow User:NAME write --topic t`)
}

func TestProduceRecordsAboveOneMegabyte(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1, Configs: map[string]string{"max.message.bytes": "2000000"}}}})
	input, file := "a\n"+strings.Repeat("x", 1<<20)+"\nb\n", filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("max.request.size=500000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.runWithInput(input, "produce t").want(0, `3 records written`, `^$`)
	p.runWithInput(input, "produce t --command-config", file).want(1, `2 records written`, `line 2: .*at most 500000; raise max.request.size`)
	const script = "kafka-console-producer.sh --topic t --batch-size 100 --timeout 0"
	p.runWithInput(input, script).want(1, `^$`, `RecordTooLargeException: The message is 1048664 bytes when serialized which is larger than 1048576.*max.request.size.*\n1 of 3 records were not written: line 2.\n$`)
	p.runWithInput(input, script+" --command-property max.request.size=2000000").want(0, `^$`, `^$`)
	if got := p.run("consume t").stdout; got != input+"a\nb\na\nb\n"+input {
		t.Errorf("the topic has %q", strings.ReplaceAll(got, "xx", ""))
	}
	p.run("bench --records 1 --size 1100000 --partitions 1").want(0, `consume +1 `, ``)
}

func TestProduceSeparatesBadLinesFromTheirBatch(t *testing.T) {
	t.Parallel()
	configs := map[string]string{"max.message.bytes": "500", "cleanup.policy": "compact"}
	var topics []rig.Topic
	for _, name := range []string{"all", "1", "hidden"} {
		topics = append(topics, rig.Topic{Name: name, Partitions: 2, Configs: configs})
	}
	p := startProxied(t, rig.Options{Topics: append(topics, rig.Topic{Name: "0", Partitions: 1, Configs: configs})})
	var input string
	var good [2]string
	for line := 1; line <= 40; line++ {
		key, value := `"k"`, fmt.Sprintf("%030d", line)
		switch line {
		case 1, 20, 21:
			key = "null"
		case 7, 40:
			value = strings.Repeat("x", 600)
		default:
			good[line%2] += value + "\n"
		}
		input += fmt.Sprintf(`{"partition":%d,"key":%s,"value":%q}`+"\n", line%2, key, value)
	}
	const bad = `5 lines were bad or refused, and not written: lines 1, 7, 20-21, 40\n$`
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeConfigs, Name: "hidden", Error: kerr.TopicAuthorizationFailed})
	for _, c := range []struct{ topic, acks, cause string }{
		{"all", "all", `line 1: INVALID_RECORD.*needs a key.*line 7: MESSAGE_TOO_LARGE.*max.message.bytes of the topic, which is 500`},
		{"1", "1", `line 1: INVALID_RECORD`},
		{"hidden", "all", `line 7: MESSAGE_TOO_LARGE.*max.message.bytes of the topic\n`},
	} {
		p.runWithInput(input, "produce --input json --keep-partitions --acks", c.acks, c.topic).want(1, `35 records written`, `(?s)`+c.cause+`.*`+bad)
		p.run("consume", c.topic).want(0, `^(`+good[0]+good[1]+`|`+good[1]+good[0]+`)$`, ``)
	}
	p.runWithInput(input, "produce 0 --input json --acks 0").want(1, `^0: 35 records sent; with --acks 0`, bad)
	p.runWithInput("k\t1\n2\nk\t3\n", "kafka-console-producer.sh --topic all --reader-property parse.key=true --reader-property ignore.error=true").
		want(1, `^$`, `^Error when sending.*InvalidRecordException.*\n1 of 3 records were not written: line 2.\n$`)
}

func TestAPartitionWithoutALeaderIsNamed(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Error: kerr.NotLeaderForPartition}) // kgo tries the bootstrap address
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
			for i := range topic.Partitions {
				if part := &topic.Partitions[i]; part.Partition == 1 {
					part.Leader, part.ErrorCode = -1, kerr.LeaderNotAvailable.Code
				}
			}
		}
	}})
	var waiting []*runningCommand
	for _, line := range []string{"produce t --partition 1 --timeout 1h", "consume t -f", "kafka-console-consumer.sh --topic t"} {
		waiting = append(waiting, p.startCommand(line))
	}
	fmt.Fprintln(waiting[0].stdin, "x")
	p.runWithInput("x\ny\n", "produce t --partition 1 --timeout 100ms").want(1, `0 records written`, `not acknowledged, and may be missing: lines 1-2\n.*no acknowledgement within 100ms`)
	for _, r := range waiting {
		r.AwaitIn(&r.Stderr, "topic t has no leader for partition 1; start broker 1")
		r.Kill()
	}
}

func TestProduceReadsWhatConsumePrints(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "from", Partitions: 2}, {Name: "to", Partitions: 2}}})
	records := []*kgo.Record{
		{Key: []byte{0xff, 0}, Value: []byte("<a>\n\"é\u2028"), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0x80}}, {Key: "h"}, {Value: []byte{}}}},
		{Key: []byte{}, Value: nil},
		{Key: nil, Value: []byte{}, Partition: 1},
	}
	for i, r := range records {
		r.Topic, r.Timestamp = "from", time.Now().Add(-time.Duration(i)*time.Hour)
	}
	if err := p.direct(toNamedPartition).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	original := p.run("consume from -o json").want(0, `(?s)"key":\{"base64":"/wA="\}.*"key":"","value":null.*"key":null,"value":""`, ``).stdout
	p.runWithInput(original+"\n", "produce to --input json --keep-partitions").want(0, `3 records`, `^$`)
	if copied := p.run("consume to -o json").stdout; strings.ReplaceAll(copied, `"topic":"to"`, `"topic":"from"`) != original {
		t.Errorf("the copy is\n%s\nwant\n%s", copied, original)
	}
	bad := `{"name":"ann"}` + "\n" + `{"key":"k"}` + "\n" + `{"value":{"base64":"a b"}}` + "\n" + `{"value":"a"}{"value":"b"}` + "\n" + `{"value":"ok"}`
	p.runWithInput(bad, "produce to --input json").want(1, `1 record written`, `line 1: unknown field "name".*\n.*line 2: .*missing.*\n.*line 3: .*does not contain Base64.*\n.*line 4: text follows`)
}
