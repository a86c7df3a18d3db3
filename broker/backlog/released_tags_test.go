package backlog

import (
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// keeps checks that a tag reads what releases have sent, and writes the same bytes again.
func keeps[T any](t *testing.T, tag extensions.Tag[T], number uint32, bytes string) {
	t.Helper()
	var sent, written kmsg.Tags
	sent.Set(number, []byte(bytes))
	value, ok := tag.Get(&sent)
	tag.Set(&written, value)
	written.Each(func(n uint32, got []byte) {
		if !ok || n != number || string(got) != bytes {
			t.Errorf("%T: %q in tag %d became %q in tag %d", value, bytes, number, got, n)
		}
	})
}

// A rolling upgrade needs bytes that the last release reads.
func TestBoundPayloadsKeepTheirBytes(t *testing.T) {
	unhex := func(text string) string {
		b, _ := hex.DecodeString(text)
		return string(b)
	}
	keeps(t, claims.RequestTag, 1000004,
		unhex("01026701000000000000000000000000000002000000030000000000000004000000050200000000000000060000000000000007"))
	keeps(t, claims.ReplyTag, 1000004, unhex("0100000008020000000000000004000000050200000000000000060000000000000007"))
	keeps(t, deliverystate.CheckpointTag, 1000009, unhex("0000000000000001000000000000000200000000000000030000000000000004"))
	keeps(t, QueriesTag, 1000020, `[{"Group":"g","TopicID":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,2],"Partition":3,"Ranges":[{"f":4,"t":5}],`+
		`"Implied":{"Sequence":1,"End":2,"Mark":{"Ms":3,"Offset":4}},"Listed":[{"f":6,"t":7}],"Epoch":8,"ReadCommitted":true,`+
		`"Schedule":{"DelayMs":9,"ByHeader":true},"NowMs":10}]`)
	keeps(t, ResultsTag, 1000020, `[{"Records":1,"Outlook":{"first":2,"scheduled":0,"expiring":0}},{"Records":-1,"Outlook":null}]`)
}
