package integration

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Many consumers of the same batch share one read of the file. All batches here have the same size.
func TestManyConsumersAtTheEndGetEachRecord(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, withTopicT())
		consumers := make([]*kgo.Client, 50)
		for i := range consumers {
			consumers[i] = c.NewClient(kgo.ConsumeTopics("t"))
		}
		for n := range 5 {
			want := fmt.Sprint(n)
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(want)}).FirstErr())
			for i, cl := range consumers {
				if got := cl.PollFetches(c.Ctx).Records(); len(got) != 1 || string(got[0].Value) != want {
					t.Fatalf("consumer %d has got %v, want the record %s", i, got, want)
				}
			}
		}
	})
}
