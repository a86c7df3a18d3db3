package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestCommandsInspectAnOldKafka(t *testing.T) {
	withoutIDs := kversion.V3_1_0() // as with an old inter.broker.protocol.version: Fetch could use ids, but topics have none
	withoutIDs.SetMaxKeyVersion(kmsg.Metadata.Int16(), 9)
	for name, versions := range map[string]*kversion.Versions{"2.1": kversion.V2_1_0(), "3.1 without topic ids": withoutIDs} {
		for line, want := range map[string]string{"topic list": `\nt +1 `, "topic describe t": `retention.ms`, "consume t": `first\nsecond\n`} {
			t.Run(name+"/"+line, func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c := startBackedUp(t, "", withTopicT("retention.ms", "-1"))
					c.write(c.Client, "first second")
					c.as(versions, func() { c.run(line, 0, want) })
				})
			})
		}
	}
}
