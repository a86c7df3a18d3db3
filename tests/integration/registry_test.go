package integration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// registries is a cluster whose brokers serve the schema registry.
type registries struct {
	*rig.Rig
	header http.Header // of each request
}

func startRegistries(t testing.TB, o rig.Options, clientOptions ...kgo.Opt) registries {
	o.SchemaRegistry = true
	return registries{Rig: rig.Start(t, o, clientOptions...)}
}

func (c registries) with(header, value string) registries {
	return registries{c.Rig, http.Header{header: {value}}}
}

// ask sends "METHOD PATH BODY" and returns "STATUS BODY", or an error's text. Text between « and » is sent as a JSON string.
func (c registries) ask(node int, request string) string {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }
	return askRegistry(&http.Transport{DialContext: dial, TLSClientConfig: c.TLSConfig()}, c.Addresses(node).Registry, c.header, request)
}

func askRegistry(via *http.Transport, base string, header http.Header, request string) string {
	words := append(strings.SplitN(quoteSchemas(request), " ", 3), "")
	req, err := http.NewRequest(words[0], base+words[1], strings.NewReader(words[2]))
	if err != nil {
		return err.Error()
	}
	maps.Copy(req.Header, header)
	defer via.CloseIdleConnections()
	resp, err := (&http.Client{Transport: via, Timeout: time.Minute}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

var schemaQuotes = regexp.MustCompile(`«[^»]*»`)

func quoteSchemas(text string) string {
	return schemaQuotes.ReplaceAllStringFunc(text, func(s string) string { return strconv.Quote(strings.Trim(s, "«»")) })
}

// expect runs lines of the form "request → answer", at the nodes in turn. In an answer, … stands for any text.
func (c registries) expect(script string, nodes ...int) {
	c.T.Helper()
	if nodes == nil {
		nodes = c.IDs()
	}
	for i, line := range strings.Split(script, "\n") {
		if request, want, ok := strings.Cut(strings.TrimSpace(line), " → "); ok {
			pattern := "(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(quoteSchemas(want)), "…", ".*") + "$"
			if got := c.ask(nodes[i%len(nodes)], request); !regexp.MustCompile(pattern).MatchString(got) {
				c.T.Errorf("%.300s\n got %.600s\nwant %s", request, got, want)
			}
		}
	}
}

// register returns the id of a schema that is compatible with all others of this function.
func (c registries) register(node int, subject string, mark any) int {
	c.T.Helper()
	var reply struct{ ID int }
	got := c.ask(node, fmt.Sprintf(`POST /subjects/%s/versions {"schema":«{"type":"string","mark":"%v"}»}`, subject, mark))
	if json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &reply) != nil {
		c.T.Errorf("node %d: %s", node, got)
	}
	return reply.ID
}

func (c registries) configure(topic string, settings ...string) error {
	_, err := c.CommandAt(1, cli.ConfigCommand(), append([]string{"set", "topic", topic}, settings...)...)
	return err
}

// stored returns the records of _schemas, one a line.
func (c registries) stored() (text string) {
	ends, err := c.Admin.ListEndOffsets(c.Ctx, ids.SchemasTopic)
	c.Must(cmp.Or(err, ends.Error()))
	cl := c.NewClient(kgo.ConsumeTopics(ids.SchemasTopic))
	defer cl.Close()
	for next := int64(0); next < ends[ids.SchemasTopic][0].Offset; c.Must(c.Ctx.Err()) {
		cl.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { text, next = text+fmt.Sprintf("%s %s\n", r.Key, r.Value), r.Offset+1 })
	}
	return text
}

func TestRegistryAnswersAtEveryNode(t *testing.T) {
	script, err := os.ReadFile("testdata/registry.txt")
	rig.Must(t, err)
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 3})
		c.expect(`GET /subjects → 200 []
			POST /subjects/s/versions {"schema":"no"} → 422 …42201…`)
		if topics, err := c.Admin.ListTopics(c.Ctx); err != nil || len(topics) > 0 {
			t.Fatalf("before the first write: %v, %v", topics.Names(), err)
		}
		c.expect(string(script))
		before := c.ask(1, "GET /schemas?deleted=true")
		c.PowerOff(1, 2, 3)
		c.Restart(1, 2, 3)
		c.expect(strings.Repeat("GET /schemas?deleted=true → "+before+"\n", 3))
	})
}

func TestRegistryRefusesBadRequests(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{})
		c.with("Origin", c.Addresses(1).Registry).expect(`PUT /config {"compatibility":"NONE"} → 403 …Origin…`)
		c.with("Content-Type", "text/plain").expect(`PUT /config {"compatibility":"NONE"} → 415 …`)
		c.with("Accept", "text/html").expect(`GET /config → 406 …`)
		c.with("Accept", "text/html, */*; q=.2").expect(`GET /config → 200 {"compatibilityLevel":"BACKWARD"}`)
		file := filepath.Join(t.TempDir(), "a.json")
		c.Must(os.WriteFile(file, []byte("{}"), 0o600))
		for body, want := range map[string]string{
			`{"schema":"` + strings.Repeat("x", 1<<20+1) + `"}`:                                                           "42209",
			`{"schema":"` + strings.Repeat("x", 4<<20) + `"}`:                                                             "42209",
			`{"references":[` + strings.Repeat("{},", 100_000) + `{}]}`:                                                   "42209",
			`{"schemaType":"JSON","schema":«` + strings.Repeat(`{"not":`, 3000) + "{}" + strings.Repeat("}", 3000) + `»}`: "4220",
			`{"schemaType":"JSON","schema":«{"$ref":"file://` + file + `"}»}`:                                             "42201",
		} {
			c.expect("POST /subjects/s/versions " + body + " → 422 …" + want + "…")
		}
	})
}

// A node that is far from the leader must get its turns while the leader's own clients keep it busy.
func TestRegistryNodesTakeTurns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 3})
		c.register(1, "s", 0)
		leader := c.LeaderOf(ids.SchemasTopic, 0)
		far := leader%3 + 1
		c.Must(c.SetLink(leader, far, faultnet.Link{Latency: 20 * time.Millisecond}))
		var given sync.Map
		var done atomic.Bool
		var busy sync.WaitGroup
		register := func(node int, mark string) {
			if other, used := given.LoadOrStore(c.register(node, mark, mark), mark); used {
				t.Errorf("%s has the id of %s", mark, other)
			}
		}
		for client := range 3 {
			busy.Go(func() {
				for n := 0; !done.Load(); n++ {
					register(leader, fmt.Sprint(client, "-", n))
				}
			})
		}
		for n := 0; n < 5 && !t.Failed(); n++ {
			register(far, fmt.Sprint(n))
		}
		done.Store(true)
		busy.Wait()
	})
}

func TestRegistryOfAnIsolatedLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 3})
		c.register(1, "s", "first")
		old := c.LeaderOf(ids.SchemasTopic, 0)
		c.expect(`GET /subjects → 200 ["s"]`, old)
		c.Must(c.Isolate(old))
		c.expect(`POST /subjects/lost/versions {"schema":«"int"»} → 500 …50002…`, old)
		c.register(old%3+1, "s", "second")
		c.expect(`GET /schemas/ids/1 → 200 …first…
			GET /schemas/ids/2 → 500 …50002…`, old)
		c.Must(c.Heal())
		c.Until("the old leader has the new schema", func() bool { return strings.Contains(c.ask(old, "GET /schemas/ids/2"), "second") })
		c.expect(`GET /subjects → 200 ["s"]`, old)
	})
}

func TestRegistryIgnoresLateWrites(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{})
		c.register(1, "s", 1)
		topics, err := c.Admin.ListTopics(c.Ctx, ids.SchemasTopic)
		c.Must(err)
		topic := topics[ids.SchemasTopic]
		for _, x := range []struct {
			at         ids.Offset
			laterEpoch int32
			want       error
		}{{0, 0, kerr.OffsetOutOfRange}, {2, 0, kerr.OffsetOutOfRange}, {1, 1, kerr.NotLeaderForPartition}, {1, 0, nil}, {1, 0, kerr.OffsetOutOfRange}} {
			b, err := subjects.Batch(subjects.NewState().SkipIDs(10), x.at, time.Now().UnixMilli())
			c.Must(err)
			b.SetLeaderEpoch(ids.LeaderEpoch(topic.Partitions[0].LeaderEpoch + x.laterEpoch))
			p := kmsg.ProduceRequestTopicPartition{Records: []byte{}}
			extensions.SchemasBatchTag.Set(&p.UnknownTags, b)
			req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}}
			resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
			c.Must(err)
			if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); got != x.want {
				t.Errorf("%+v: %v", x, got)
			}
		}
	})
}

// Node 2 is cut off until the tombstone is gone too.
func TestRegistryKeepsIDsThroughCompaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"log.cleaner.backoff.ms": "200", "log.cleaner.dedupe.buffer.size": "2097152"}})
		c.CreateTopic(ids.SchemasTopic, map[string]string{"segment.ms": "100", "delete.retention.ms": "100", "min.cleanable.dirty.ratio": "0"}, []int32{1})
		c.register(1, "kept", "a")
		c.register(2, "gone", "b")
		c.Must(c.Cut(1, 2))
		c.expect("DELETE /subjects/gone → 200 [1]\nDELETE /subjects/gone?permanent=true → 200 [1]", 1)
		c.Until("compaction", func() bool {
			time.Sleep(200 * time.Millisecond)
			c.expect(`PUT /config {"compatibility":"FULL"} → 200 …`, 1)
			return !strings.Contains(c.stored(), `"SCHEMA","subject":"gone"`)
		})
		c.Must(c.Heal())
		c.expect(`GET /subjects?deleted=true → 200 ["kept"]`, 2)
		c.Restart(1)
		if next, again := c.register(1, "new", "c"), c.register(1, "gone", "b"); next != 3 || again != 2 {
			t.Errorf("a new schema has id %d, and the deleted one %d", next, again)
		}
	})
}

func TestRegistryTakesATopicOver(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Topics: []rig.Topic{{Name: ids.SchemasTopic}}})
		theirs := quoteSchemas(`{"keytype":"NOOP","magic":0} ` + `
{"subject":"k","version":1,"magic":1,"keytype":"SCHEMA"} {"deleted":false,"id":7,"schema":«{"fields":[],"name":"K","type":"record"}»,"subject":"k","version":1}
{"keytype":"SCHEMA","subject":"r","version":1,"magic":1,"seq":2,"node":0} {"subject":"r","version":1,"id":8,"schema":«"int"»,"deleted":false}
{"keytype":"SCHEMA","subject":"r","version":2,"magic":1,"seq":2,"node":1} {"subject":"r","version":2,"id":9,"schema":«"long"»,"deleted":false}
{"keytype":"SCHEMA","subject":"twice","version":1,"magic":1} {"subject":"twice","version":1,"id":8,"schema":«"bytes"»,"deleted":false}
{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}
no JSON
`)
		for line := range strings.Lines(theirs) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: ids.SchemasTopic, Key: []byte(key), Value: []byte(value)}).FirstErr())
		}
		join := &kmsg.JoinGroupRequest{Group: "schema-registry", ProtocolType: "sr", InstanceID: new("other"), SessionTimeoutMillis: 10_000,
			RebalanceTimeoutMillis: 10_000, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "v0"}}}
		c.Await(func() error {
			resp, err := join.RequestWith(c.Ctx, c.Client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})
		c.expect(`GET /subjects → 200 ["k","r"]
			GET /subjects/r/versions → 200 [1]
			GET /config → 200 {"compatibilityLevel":"FULL"}
			POST /subjects/k/versions {"schema":«{"type":"record","name":"K","fields":[]}»} → 200 {"version":1,"id":7,…
			DELETE /config → 422 …Another registry…`)
		c.Until("the other registry has left", func() bool { return strings.HasPrefix(c.ask(1, "DELETE /config"), "200") })
		c.expect(`POST /subjects/a<b/versions {"schema":«"float"»} → 200 …
			PUT /mode/r {"mode":"READONLY"} → 200 …
			DELETE /subjects/k → 200 [1]
			DELETE /subjects/k?permanent=true → 200 [1]`)
		ours := regexp.MustCompile(`[0-9a-f]{64}`).ReplaceAllString(strings.ReplaceAll(strings.TrimPrefix(c.stored(), theirs), " \n", "\n"), "…")
		if want := `{"keytype":"CONFIG","subject":null,"magic":0}
{"keytype":"SCHEMA","subject":"a<b","version":1,"magic":1} {"subject":"a<b","version":1,"id":9,"schema":"\"float\"","deleted":false}
{"keytype":"MODE","subject":"r","magic":0} {"subject":"r","mode":"READONLY"}
{"keytype":"DELETE_SUBJECT","subject":"k","magic":0} {"subject":"k","version":1}
{"keytype":"NOOP","subject":"gregor.used.id.7","magic":0} {"id":7,"sha256":"…"}
{"subject":"k","version":1,"magic":1,"keytype":"SCHEMA"}
`; ours != want {
			t.Errorf("the new records are\n%s", ours)
		}
		c.Until("the topic is protected", func() bool { return strings.Contains(c.LogText(), "key=gregor.deletion.protection") })
		if _, err := c.Admin.DeleteTopic(c.Ctx, ids.SchemasTopic); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("deletion: %v", err)
		}
		if err := c.configure(ids.SchemasTopic, "cleanup.policy=compact,delete"); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("retention: %v", err)
		}
	})
}

func TestRegistryAfterARestore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), rig.Options{SchemaRegistry: true, Topics: []rig.Topic{{Name: "t"}}})
		c := registries{Rig: old.Rig}
		c.register(1, "t-value", "saved")
		old.run("backup t --execute", 0, "_schemas")
		last := c.register(1, "t-value", "later")
		for range 2 {
			next := startBackedUp(t, old.folder, rig.Options{SchemaRegistry: true})
			next.run("restore t", 0, "is missing the schemas")
			next.run("restore --execute", 0, "skips")
			next.run("restore --execute", 0, "")
			c = registries{Rig: next.Rig}
			c.expect("GET /schemas/ids/1 → 200 …saved…\nGET /schemas/ids/2 → 404 …")
			id := c.register(1, "t-value", last)
			if other := c.register(1, ":.new:t-value", 0); min(id, other) <= last {
				t.Errorf("the ids %d and %d follow %d", id, other, last)
			}
			last = id
			time.Sleep(3 * time.Second)
		}
	})
}
