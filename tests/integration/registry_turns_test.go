package integration

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

func numbered(n int, format string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i, i+1)
	}
	return strings.Join(parts, ",")
}

func (c registries) registerJSON(subject, text string) {
	c.T.Helper()
	c.expect(fmt.Sprintf(`POST /subjects/%s/versions {"schemaType":"JSON","schema":%q} → 200 …`, subject, text))
}

func TestOrdinarySchemasAreNeverTooCostly(t *testing.T) {
	const street = `"Rue de la Republique Francaise Batiment 12, Paris"`
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		for i, k := range []struct{ schema, valid, invalid, keyword string }{
			{`{"items":{"oneOf":[` + numbered(249, `{"const":"%d","title":"Country %d"}`) + `]}}`, "[" + numbered(249, `"%[1]d"`) + "]", `["249"]`, "oneOf"},
			{`{"items":{"oneOf":[` + numbered(20, `{"enum":[%[1]d,"twice"]}`) + `,{"type":"null"}]}}`, `[null,19.0]`, `["twice"]`, "oneOf"},
			{`{"items":{"allOf":[` + numbered(249, `{"if":{"properties":{"c":{"const":%[1]d}}},"then":{"required":["c"]}}`) + `]}}`,
				"[" + numbered(249, `{"c":%[1]d}`) + "]", `[{}]`, "required"},
			{`{"pattern":"^([a-zA-Z0-9\\u00C0-\\u017F\\uD83D\\uDE00]+\\s?)*$"}`, `"Köln 😀"`, street, "pattern"},
			{`{"pattern":"^(?!\\s)([a-zA-Z]+\\s?)*$"}`, `"Maria"`, street, "pattern"},
		} {
			name := fmt.Sprint("t", i)
			topic := c.CreateTopic(name, validatesPayloads, []int32{1})
			c.registerJSON(name+"-value", k.schema)
			valid, invalid := withSchemaID(i+1, k.valid), withSchemaID(i+1, k.invalid)
			c.produceBatch(1, topic, batch.Options{}, "stored", valid)
			// The batch ends at its first refusal.
			c.produceBatch(1, topic, batch.Options{}, `INVALID_RECORD 1: .*`+k.keyword+`[^T]*(Country[^T]*)*$`, valid, invalid, invalid)
		}
	})
}

// A hanging disk stands for any pause of the broker: the check waits while the partition's log is opened.
func TestPauseDuringValidationIsNoVerdict(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1, Controllers: 1})
		paused, other := c.CreateTopic("paused", validatesPayloads, []int32{1}), c.CreateTopic("other", validatesPayloads, []int32{1})
		c.registerJSON("paused-value", `{}`)
		c.registerJSON("other-value", `{}`)
		record, disk := withSchemaID(1, "1"), rig.Disk{Node: 1, LogDir: 1}
		c.produceBatch(1, other, batch.Options{}, "stored", record)
		c.Must(c.SetDiskFault(disk, faultdisk.Fault{Hangs: true}))
		recovery := time.AfterFunc(21*time.Second, func() { _ = c.SetDiskFault(disk, faultdisk.Fault{}) }) // it has worked for this disk
		defer recovery.Stop()
		inOrder := func(sequence int32) batch.Options {
			return batch.Options{Producer: &batch.Producer{ID: 7, Sequence: sequence}}
		}
		c.produceBatch(1, paused, inOrder(0), "NOT_ENOUGH_REPLICAS$", record)
		c.produceBatch(1, paused, inOrder(1), "NOT_ENOUGH_REPLICAS$", record) // it must not overtake the first
		c.produceBatch(1, paused, inOrder(0), "stored at 0", record)
		c.produceBatch(1, paused, inOrder(1), "stored at 1", record)
	})
}

// One record of the costly topic needs hundreds of turns. The test runs in real time, because work takes no virtual time.
func TestTopicsTakeTurnsAtValidation(t *testing.T) {
	racetest.Skip(t, "its checks would take too long")
	c := registries{Rig: rig.StartOnSockets(t, rig.Options{Nodes: 1, SchemaRegistry: true})}
	costly, cheap := c.CreateTopic("costly", validatesPayloads, []int32{1}), c.CreateTopic("cheap", validatesPayloads, []int32{1})
	c.registerJSON("costly-value", `{"$ref":"#/$defs/0","$defs":{"60":{},`+numbered(60, `"%d":{"allOf":[{"$ref":"#/$defs/%d"},{"$ref":"#/$defs/%[2]d"}]}`)+`}}`)
	c.registerJSON("cheap-value", `{}`)
	c.produceBatch(1, costly, batch.Options{}, "INVALID_RECORD .*takes too long", withSchemaID(1, "1"))
	c.produceBatch(1, cheap, batch.Options{}, "stored", withSchemaID(2, "1"))

	var senders sync.WaitGroup
	var answered atomic.Bool
	for range max(1, runtime.GOMAXPROCS(0)/2) { // one for each core that checks
		cl := c.NewClient(kgo.DisableIdempotentWrite())
		senders.Go(func() {
			defer cl.Close()
			record := &kgo.Record{Topic: "costly", Value: withSchemaID(1, "1"+strings.Repeat(" ", 30_000)).Value}
			if err := cl.ProduceSync(c.Ctx, record).FirstErr(); !strings.Contains(fmt.Sprint(err), kerr.InvalidRecord.Message) {
				t.Errorf("the costly record: %v", err)
			}
			answered.Store(true)
		})
	}
	isChecking := func() bool {
		stacks := make([]byte, 16<<20)
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "jsonschema.(*validation).apply")
	}
	c.Until("a costly record is being checked", func() bool { return answered.Load() || isChecking() })
	for range 5 {
		c.produceBatch(1, cheap, batch.Options{}, "stored", withSchemaID(2, "1"))
	}
	if answered.Load() {
		t.Error("the writes of the other topic have waited for the end of a costly record")
	}
	senders.Wait()
}
