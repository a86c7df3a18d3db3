package records

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func FuzzLogEnds(f *testing.F) {
	want := []LogEnd{{ids.TopicID{1, 15: 2}, 3, 4, ids.OffsetAndEpoch{Offset: 1 << 40, Epoch: 6}, true}, {End: ids.OffsetAndEpoch{Epoch: ids.NoEpoch}}}
	if got := DecodeLogEnds(EncodeLogEnds(want)); !slices.Equal(got, want) {
		f.Fatalf("%+v became %+v", want, got)
	}
	f.Add(EncodeLogEnds(want))
	f.Add(EncodeLogEnds(want)[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		ends := DecodeLogEnds(b)
		if again := DecodeLogEnds(EncodeLogEnds(ends)); !slices.Equal(again, ends) {
			t.Errorf("%+v became %+v", ends, again)
		}
	})
}
