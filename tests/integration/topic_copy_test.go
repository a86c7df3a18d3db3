//go:build synctests

package integration

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
	"github.com/gregorbroker/gregor/tools/cli"
)

const day = 24 * time.Hour

func (s *site) tryTopic(ctx context.Context, line string) (string, error) {
	var out rig.Output
	cmd := cli.TopicCommandWith(map[string]dial.Connection{"other": s.other.connection()})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(strings.Fields(line))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(cli.WithConnection(ctx, s.connection()))
	return fmt.Sprint(out.String(), err), err
}

func (s *site) topic(line string, code int, want string) {
	s.T.Helper()
	if out, err := s.tryTopic(s.Ctx, line); (err == nil) != (code == 0) || !regexp.MustCompile("(?s)"+want).MatchString(out) {
		s.T.Fatalf("topic %s: want exit code %d and %s:\n%s", line, code, want, out)
	}
}

// interruptAt cancels a command before its nth write to either cluster. It reports whether the command has succeeded nevertheless.
func (s *site) interruptAt(n int, line string) (out string, isDone bool) {
	ctx, cancel := context.WithCancel(s.Ctx)
	defer cancel()
	var writes atomic.Int64
	s.beforeWrite = func() {
		if writes.Add(1) == int64(n) {
			cancel()
		}
	}
	s.other.beforeWrite = s.beforeWrite
	out, err := s.tryTopic(ctx, line)
	s.beforeWrite, s.other.beforeWrite = nil, nil
	time.Sleep(time.Second) // for the requests that are on their way
	return out, err == nil
}

// committedRecords returns those of each partition, as franz-go decodes them for a consumer with read_committed.
func (s *site) committedRecords(topic string) (all [][]*kgo.Record) {
	s.T.Helper()
	found, err := admin.FindTopics(s.Ctx, s.Client, topic)
	s.Must(err)
	leaders := &admin.Leaders{Client: s.Client, Topic: topic, ID: found[topic].TopicID}
	all = make([][]*kgo.Record, len(found[topic].Partitions))
	for p := range all {
		next, end, err := leaders.Range(s.Ctx, int32(p), time.Minute)
		for s.Must(err); next < end; {
			s.Must(leaders.Do(s.Ctx, int32(p), time.Minute, func(b *kgo.Broker, at logread.Position) error {
				at.Offset, at.MaxBytes = next, 1<<20
				answers, _ := logread.Reader{Send: b.Request, Committed: true, MaxBytes: 1 << 20, Wait: time.Second}.Fetch(s.Ctx, at)
				records, after, err := admin.Records(&answers[0])
				all[p], next = append(all[p], records...), max(next, after)
				return err
			}))
		}
	}
	return all
}

// seenRecord is what a consumer sees of a record, with the schemas in the place of their ids.
type seenRecord struct{ key, rest string }

func (s *site) seen(topic string) (all [][]seenRecord) {
	s.T.Helper()
	texts := map[schemas.ID]string{}
	resolve := func(data []byte) string {
		id, payload, err := schemas.Unframe(data, nil)
		if err != nil || len(data) == 8 || !id.IsGUID && id.Number > 1000 { // the tests' binary data
			return fmt.Sprintf("%v %q", data == nil, data)
		}
		if path := map[bool]string{false: "ids", true: "guids"}[id.IsGUID]; texts[id] == "" {
			answer := registries{Rig: s.Rig}.ask(1, fmt.Sprintf("GET /schemas/%s/%v", path, id))
			var found struct{ Schema string }
			s.Must(json.Unmarshal([]byte(answer[4:]), &found))
			texts[id] = "schema " + found.Schema
		}
		return fmt.Sprintf("%s %q", texts[id], payload.Bytes())
	}
	for _, records := range s.committedRecords(topic) {
		var list []seenRecord
		for _, r := range records {
			rest := fmt.Sprint(r.Timestamp.UnixMilli(), " ", resolve(r.Value))
			for _, h := range r.Headers {
				rest += " " + h.Key + "=" + resolve(h.Value)
			}
			list = append(list, seenRecord{resolve(r.Key), rest})
		}
		all = append(all, list)
	}
	return all
}

func (s *site) wantSamePartitions(got, want [][]seenRecord) {
	s.T.Helper()
	if len(got) != len(want) {
		s.T.Fatalf("the copy has %d partitions, want %d", len(got), len(want))
	}
	for p := range want {
		if !slices.Equal(got[p], want[p]) {
			s.T.Fatalf("partition %d has %d records, want %d:\n%.300v\n%.300v", p, len(got[p]), len(want[p]), got[p][:min(len(got[p]), 9)], want[p][:min(len(want[p]), 9)])
		}
	}
}

// byKey returns the records of each key in their order. Records without a key have no order.
func byKey(partitions [][]seenRecord) map[string][]string {
	keys := map[string][]string{}
	for _, r := range slices.Concat(partitions...) {
		keys[r.key] = append(keys[r.key], r.rest)
	}
	slices.Sort(keys[`true ""`])
	return keys
}

func (s *site) guidOf(subject string) []byte {
	var found struct{ GUID string }
	s.Must(json.Unmarshal([]byte(registries{Rig: s.Rig}.ask(1, "GET /subjects/"+subject+"/versions/latest")[4:]), &found))
	guid, err := hex.DecodeString(strings.ReplaceAll(found.GUID, "-", ""))
	s.Must(err)
	return append([]byte{1}, guid...)
}

// avroString is the payload for the schemas of registries.register.
func avroString(text string) []byte {
	return append(binary.AppendVarint(nil, int64(len(text))), text...)
}

func framed(id int, text string) []byte {
	return append(schemas.AppendID(nil, int32(id)), avroString(text)...)
}

// randomTopic writes a topic whose keys are placed with one partitioner.
type randomTopic struct {
	*site
	*rand.Rand
	name        string
	partitions  int32
	partitioner keyhash.Partitioner
	isCompacted bool
	keyID       int // 0 for plain keys
	valueIDs    []int
	guid        []byte
}

func newRandomTopic(s *site, rng *rand.Rand, name string) *randomTopic {
	x := &randomTopic{site: s, Rand: rng, name: name, partitions: 1 + rng.Int32N(5), isCompacted: rng.IntN(2) == 0,
		partitioner: []keyhash.Partitioner{keyhash.Murmur2, keyhash.CRC32, keyhash.FNV1a}[rng.IntN(3)]}
	line := fmt.Sprintf("create %s --partitions %d --config retention.ms=-1", name, x.partitions)
	if x.isCompacted {
		line += " --config cleanup.policy=compact --config min.cleanable.dirty.ratio=0 --config segment.ms=1000"
	}
	if rng.IntN(4) == 0 {
		line += " --config message.timestamp.type=LogAppendTime"
	}
	s.topic(line, 0, "created")
	registry := registries{Rig: s.Rig}
	if rng.IntN(3) == 0 {
		x.keyID = registry.register(1, name+"-key", name+" key")
	}
	for i, subject := range []string{name + "-value", name + "-value", "shared"} {
		x.valueIDs = append(x.valueIDs, registry.register(1, subject, fmt.Sprint(name, i)))
	}
	x.guid = s.guidOf(name + "-value")
	return x
}

func (x *randomTopic) record() *kgo.Record {
	r := &kgo.Record{Topic: x.name, Partition: x.Int32N(x.partitions), Timestamp: time.Now().Add(-time.Duration(x.Int64N(int64(40 * day))))}
	if x.isCompacted || x.IntN(5) > 0 {
		if r.Key = fmt.Append(nil, "key", x.IntN(60)); x.keyID != 0 {
			r.Key = framed(x.keyID, string(r.Key))
		}
		r.Partition = x.partitioner.Partition(r.Key, x.partitions)
	}
	text, id := fmt.Sprint("value", x.Int64()), x.valueIDs[x.IntN(len(x.valueIDs))]
	switch x.IntN(9) {
	case 0: // a tombstone
	case 1:
		r.Value = []byte{}
	case 2: // a counter that begins like the id of another topic's schema
		r.Value = append(schemas.AppendID(nil, int32(x.valueIDs[2])), avroString("ab")...)
	case 3:
		r.Value = framed(1001+x.IntN(1000), text)
	case 4:
		r.Value, r.Headers = avroString(text), []kgo.RecordHeader{{Key: schemas.ValueHeader, Value: x.guid}}
	case 5:
		r.Value, r.Headers = avroString(text), []kgo.RecordHeader{{Key: "null"}, {Key: schemas.ValueHeader, Value: schemas.AppendID(nil, int32(id))}}
	default:
		r.Value = framed(id, text)
	}
	if x.IntN(200) == 0 {
		r.Value = []byte("x" + randomText(300_000))
	}
	return r
}

func (x *randomTopic) fill() {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	for range 2 + x.IntN(6) {
		options, isTransaction := []kgo.Opt{kgo.ProducerBatchCompression(codecs[x.IntN(len(codecs))])}, x.IntN(2) == 0
		if isTransaction {
			options = append(options, kgo.TransactionalID(x.name))
		}
		cl := x.NewClient(options...)
		records := make([]*kgo.Record, 1+x.IntN(120))
		for i := range records {
			records[i] = x.record()
		}
		if isTransaction {
			x.Must(cl.BeginTransaction())
		}
		x.Must(cl.ProduceSync(x.Ctx, records...).FirstErr())
		if isTransaction {
			x.Must(cl.EndTransaction(x.Ctx, x.IntN(2) == 0))
		}
		cl.Close()
		time.Sleep(2 * time.Second)
	}
	if !x.isCompacted && x.IntN(2) == 0 {
		ends, err := x.Admin.ListEndOffsets(x.Ctx, x.name)
		x.Must(err)
		_, err = x.Admin.DeleteRecords(x.Ctx, kadm.Offsets{x.name: {0: {Topic: x.name, At: x.Int64N(ends[x.name][0].Offset + 1)}}})
		x.Must(err)
	}
	time.Sleep(10 * time.Second) // for the cleaner
}

func TestCopyOfRandomTopicsLooksTheSame(t *testing.T) {
	for i := range testseed.Count(uint64(5)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) { copyRandomTopics(t, testseed.Get()+i) })
	}
}

func copyRandomTopics(t *testing.T, seed uint64) {
	rig.Run(t, func(t *testing.T) {
		t.Log("seed", seed)
		rng := rand.New(rand.NewPCG(seed, 0))
		o := rig.Options{SchemaRegistry: true, Properties: map[string]string{"log.cleaner.backoff.ms": "1000"}}
		source, other := startSites(t, o, o)
		registries{Rig: other.Rig}.register(1, "refunds-value", "refund")
		for i := range 3 {
			x := newRandomTopic(source, rng, fmt.Sprint("t", i))
			x.fill()
			// The copy is not compacted again, so that it can be compared record by record.
			line, target, partitions := fmt.Sprintf("copy %s %[1]s.copy --config min.compaction.lag.ms=100d", x.name), source, x.partitions
			if rng.IntN(3) > 0 {
				line, target = line+" --to other", other
			}
			isHashed := x.keyID != 0 && target == other
			if rng.IntN(3) == 0 || isHashed {
				partitions, isHashed = 1+rng.Int32N(7), true
				line += fmt.Sprintf(" --partitions %d --partitioner %s", partitions, x.partitioner)
			}
			t.Log(line)
			out, isDone := source.interruptAt(40+rng.IntN(80), line)
			if t.Log(out); !isDone {
				out, err := source.tryTopic(source.Ctx, line)
				if t.Log(out); err != nil && !strings.Contains(out, "no unfinished copy") { // only the last answer was lost
					t.Fatal(out)
				}
			}
			want, got := source.seen(x.name), target.seen(x.name+".copy")
			if !isHashed {
				source.wantSamePartitions(got, want)
				continue
			}
			if fmt.Sprint(byKey(got)) != fmt.Sprint(byKey(want)) {
				t.Fatalf("%s: the records of the keys differ", line)
			}
			target.wantPlaced(x.name+".copy", x.partitioner, partitions)
		}
	})
}

func (s *site) wantPlaced(topic string, partitioner keyhash.Partitioner, partitions int32) {
	s.T.Helper()
	for _, r := range slices.Concat(s.committedRecords(topic)...) {
		if r.Key != nil && r.Partition != partitioner.Partition(r.Key, partitions) {
			s.T.Fatalf("the key %q is in partition %d of %s", r.Key, r.Partition, topic)
		}
	}
}

func (s *site) produce(records ...*kgo.Record) {
	s.T.Helper()
	s.Must(s.Client.ProduceSync(s.Ctx, records...).FirstErr())
}

func (s *site) values(topic string) string {
	var words []string
	for _, r := range slices.Concat(s.committedRecords(topic)...) {
		words = append(words, string(r.Value))
	}
	return strings.Join(words, " ")
}

func (s *site) wantValues(topic, want string) {
	s.T.Helper()
	if got := s.values(topic); got != want {
		s.T.Fatalf("%s has %.200q, want %.200q", topic, got, want)
	}
}

func TestCopyLeavesOutAbortedRecordsAndWaitsForOpenOnes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, withTopicT(), rig.Options{})
		s.Must(s.begin("x", "a1 a2").EndTransaction(s.Ctx, kgo.TryAbort))
		s.write(s.Client, "b")
		open := s.begin("y", "c")
		s.topic("copy t copy --dry-run", 0, `up to 5 records would be copied`)
		s.topic("copy t copy", 1, `Waiting for the transaction.*still open.*copy is incomplete.*Repeat`)
		s.topic("copy copy again", 1, `itself an unfinished copy`)
		s.topic("copy t copy --from 1", 1, `unfinished copy of another topic, or with other flags`)
		s.Must(open.EndTransaction(s.Ctx, kgo.TryCommit))
		s.topic("copy t copy", 0, `2 records copied`)
		if _, _, all := s.read("copy", 0); len(all) != 2 { // also for read_uncommitted
			t.Errorf("the copy has %d records", len(all))
		}
		s.wantValues("copy", "b c")
		s.topic("copy t copy", 1, `exists, and is no unfinished copy`)
		s.topic("copy t t", 1, `are the same`)
	})
}

func TestCopyKeepsOldRecordsAndTheSettings(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		source := withTopicT("gregor.deletion.protection", "true")
		source.Properties = map[string]string{"log.cleanup.policy": "compact", "log.retention.ms": "123456789"}
		s, other := startSites(t, source, rig.Options{Properties: map[string]string{"log.message.timestamp.before.max.ms": "3600000",
			"log.retention.check.interval.ms": "1000"}})
		for i, age := range []time.Duration{40, 10, 39, 20} {
			s.produce(&kgo.Record{Topic: "t", Key: []byte{byte(i)}, Value: fmt.Append(nil, int(age)), Timestamp: time.Now().Add(-age * day)})
		}
		s.topic("copy t t --to other", 0, `4 records copied`)
		s.topic("copy t range --from 950h --until 15d", 0, `2 records copied`)
		s.topic("copy t offsets --from 1 --until 3", 0, `2 records copied`)
		time.Sleep(40 * time.Second) // beyond the first check of the retention
		other.wantValues("t", "40 10 39 20")
		s.wantValues("range", "39 20")
		s.wantValues("offsets", "10 39")
		for _, key := range []string{"cleanup.policy", "retention.ms", "delete.retention.ms", "max.message.bytes", "gregor.deletion.protection",
			"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
			if got, want := other.setting("t", key), s.setting("t", key); got != want {
				t.Errorf("the copy has %s=%s, want %s", key, got, want)
			}
		}
	})
}

func TestCopyRegistersSchemasInTheirOrder(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, other := startSites(t, rig.Options{SchemaRegistry: true}, rig.Options{SchemaRegistry: true})
		from, to := registries{Rig: s.Rig}, registries{Rig: other.Rig}
		to.register(1, "refunds-value", "refund")
		to.expect(`POST /subjects/money/versions {"schema":«{"type":"record","name":"Money","fields":[],"doc":"older"}»} → 200 …`)
		from.expect(`PUT /config/t-value {"compatibility":"NONE"} → 200 …
			POST /subjects/t-value/versions {"schema":«"string"»} → 200 …
			POST /subjects/money/versions {"schema":«{"type":"record","name":"Money","fields":[]}»} → 200 …
			POST /subjects/t-value/versions {"schema":«{"type":"record","name":"Order","fields":[{"name":"m","type":"Money"}]}»,"references":[{"name":"Money","subject":"money","version":1}]} → 200 …
			DELETE /subjects/t-value/versions/1 → 200 1`)
		keyID := from.register(1, "t-key", "key")
		s.topic("create t --partitions 4", 0, "")
		for i := range 40 {
			key := framed(keyID, fmt.Sprint("key", i))
			value := [][]byte{schemas.AppendID(nil, 3), framed(1, "old")}[i%2]
			s.produce(&kgo.Record{Topic: "t", Key: key, Value: value, Partition: keyhash.CRC32.Partition(key, 4)})
		}
		s.run("config set topic t confluent.value.schema.validation=true", 0, "")
		s.topic("copy t u --to other --dry-run", 0, `Subjects: money, u-key, u-value`)
		to.expect(`GET /subjects → 200 ["money","refunds-value"]`)
		s.topic("copy t u --to other", 0, `placed with crc32.*40 records copied`)
		if fmt.Sprint(byKey(other.seen("u"))) != fmt.Sprint(byKey(s.seen("t"))) {
			t.Errorf("the copy has %v", other.seen("u"))
		}
		other.wantPlaced("u", keyhash.CRC32, 4)
		to.expect(`GET /subjects/u-value/versions → 200 [2]
			GET /subjects/money/versions/2/referencedby → 200 [6]
			GET /config/u-value → 200 {"compatibilityLevel":"NONE"}`)
		s.topic("copy t same", 0, `Subjects: money, same-key, same-value`)
		s.wantValues("same", s.values("t"))
	})
}

func TestCopyLeavesNoForeignIDByAccident(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.SchemaRegistry = true
		with, without := startSites(t, o, withTopicT())
		for _, s := range []*site{with, without} {
			s.produce(&kgo.Record{Topic: "t", Value: framed(registries{Rig: with.Rig}.register(1, "orders-value", 1), "order")})
		}
		with.topic("copy t copy --to other", 1, `the target has no schema registry`)
		without.topic("copy t copy --to other", 1, `the source has no schema registry`)
		without.topic("copy t copy --to other --no-schemas", 0, `1 record copied`)
	})
}

func TestCopyTellsNumbersFromShortRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, other := startSites(t, rig.Options{SchemaRegistry: true}, rig.Options{SchemaRegistry: true})
		registries{Rig: other.Rig}.register(1, "refunds-value", "refund")
		registries{Rig: s.Rig}.expect(`POST /subjects/N/versions {"schema":«{"type":"record","name":"N","fields":[{"name":"n","type":"long"}]}»} → 200 …`)
		s.topic("create t --partitions 1", 0, "")
		fitting := []byte{0, 0, 0, 0, 1, 0x81, 0x81, 1} // the number 25,264,385, and also a record of N
		s.produce(&kgo.Record{Topic: "t", Key: fitting, Value: fitting})
		s.produce(&kgo.Record{Topic: "t", Key: []byte{0, 0, 0, 0, 1, 0x81, 0x81, 0x81}, Value: fitting})
		s.topic("copy t t --to other", 0, `2 records copied`)
		got := other.committedRecords("t")[0][0]
		if string(got.Key) != string(fitting) || string(got.Value) != "\x00\x00\x00\x00\x02\x81\x81\x01" {
			t.Errorf("the copy has the key %x and the value %x", got.Key, got.Value)
		}
	})
}

func TestMistakenPositionsSelectNoRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, withTopicT(), rig.Options{})
		s.produce(&kgo.Record{Topic: "t", Value: []byte("a")})
		s.topic("empty t --before= --execute", 2, `--before is empty`)
		s.topic("copy t u --from 1769860800", 2, `write an offset up to 1,`)
		s.topic("copy t u --until 1769860800", 2, `write 1769860800000`)
		s.topic("copy t u --until 9999999999", 0, `1 record copied`)
		s.topic("copy t v --from 1", 0, `0 records copied`)
	})
}

func TestCopyContinuesAfterTheSourceHasLostRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, withTopicT(), rig.Options{})
		var want []string
		for i := range 30 { // more than two flushes, in batches that stay whole
			want = append(want, fmt.Sprint(i, randomText(400_000)))
			s.produce(&kgo.Record{Topic: "t", Value: []byte(want[i])})
		}
		open := s.begin("x", "last")
		s.topic("copy t copy", 1, `copy is incomplete, with \d\d records`)
		s.topic("copy t foreign", 1, `foreign is incomplete`)
		s.produce(&kgo.Record{Topic: "foreign", Value: []byte("other")})
		s.Must(open.EndTransaction(s.Ctx, kgo.TryCommit))
		s.deleteBefore(3)
		s.topic("copy t foreign", 1, `another client has written it.*Delete that topic`)
		s.topic("copy t copy", 0, `no longer has are kept: 3.*31 records copied`)
		s.wantValues("copy", strings.Join(want, " ")+" last")
	})
}

func TestContinuedCopyGetsTheSettingsOfAnUninterruptedOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, other := startSites(t, withTopicT(), rig.Options{Nodes: 3})
		open := s.begin("x", "last")
		s.topic("copy t late", 1, `incomplete`)
		s.topic("copy t late --to other --no-schemas", 1, `incomplete`)
		s.Must(open.EndTransaction(s.Ctx, kgo.TryCommit))
		for flags, site := range map[string]*backedUp{"": s.backedUp, " --to other --no-schemas": other.backedUp} {
			var own []map[string]string
			for _, name := range []string{"late", "whole"} {
				s.topic("copy t "+name+flags, 0, `1 record copied`)
				settings, err := config.Get(s.Ctx, site.Client, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, false)
				s.Must(err)
				own = append(own, settings)
			}
			if !maps.Equal(own[0], own[1]) || own[0]["retention.ms"] != "" {
				t.Errorf("%s: %v instead of %v", flags, own[0], own[1])
			}
		}
		if got := other.setting("whole", "min.insync.replicas"); got != "2" {
			t.Errorf("with three replicas, min.insync.replicas is %s", got)
		}
	})
}

func TestCopyKeepsAKeyThatIsCompactedMeanwhile(t *testing.T) {
	for _, flags := range []string{"", "--partitioner crc32"} {
		t.Run(flags, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				s, other := startSites(t, withCompactedT(), rig.Options{})
				s.write(s.Client, "a1 b1")
				var isCreated atomic.Bool
				other.beforeWrite = func() { // the copy has chosen its end, and has read nothing
					if found, err := admin.DescribeTopics(other.Ctx, other.Client, nil); err == nil && found["t"] != nil && !isCreated.Swap(true) {
						s.write(s.Client, "a2")
						s.compact("a1")
					}
				}
				s.topic("copy t t --to other --config min.compaction.lag.ms=1d "+flags, 0, "copied")
				if got := other.values("t"); !strings.HasPrefix(got, "b1 a2") {
					t.Errorf("the copy has %s", got)
				}
			})
		})
	}
}

func TestCopyToFewerPartitionsOrdersAKeyByTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, rig.Options{}, rig.Options{})
		s.topic("create t --partitions 3 --config retention.bytes=1000000", 0, "")
		for i, partition := range []int32{2, 0, 2, 1} {
			s.produce(&kgo.Record{Topic: "t", Key: []byte("k"), Value: fmt.Append(nil, i), Partition: partition})
			time.Sleep(time.Second)
		}
		s.topic("copy t copy --partitions 2", 1, `no known partitioner`)
		s.topic("copy t copy --partitions 2 --partitioner crc32", 0, `retention.bytes becomes 2000000`)
		s.wantValues("copy", "0 1 2 3")
	})
}

func TestCopySurvivesTheLossOfALeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, other := startSites(t, rig.Options{}, rig.Options{Nodes: 3})
		s.topic("create t --partitions 3", 0, "")
		for i := range 90 {
			s.produce(&kgo.Record{Topic: "t", Partition: int32(i % 3), Value: fmt.Append(nil, i, randomText(200_000))})
		}
		copied := make(chan error)
		go func() {
			_, err := s.tryTopic(s.Ctx, "copy t t --to other --replicas 3")
			copied <- err
		}()
		// The followers of node 2 wait, so it has batches whose answers are lost with it.
		other.Must(other.SetLink(2, 3, faultnet.Link{Latency: time.Second}))
		other.Until("the first records are committed", func() bool {
			ends, _ := other.Admin.ListEndOffsets(other.Ctx, "t")
			return slices.ContainsFunc([]int32{0, 1, 2}, func(p int32) bool { return ends["t"][p].Offset > 0 })
		})
		other.Kill(2)
		s.Must(<-copied)
		other.wantValues("t", s.values("t"))
	})
}
