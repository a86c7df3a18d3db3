package extensions

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestImpairmentListIsSentOnlyIfItDiffers(t *testing.T) {
	lists := [][]Impairment{nil, {{Broker: 1, Stalls: true}}, {{Broker: 1, CannotReach: []ids.NodeID{2}}}}
	for i, before := range lists {
		for j, now := range lists {
			for _, awaited := range [][]ids.NodeID{nil, {4}} {
				var tags kmsg.Tags
				known, current := &ImpairmentList{All: before}, &ImpairmentList{All: now}
				current.Answer(&tags, 3, known.Digest(), awaited)
				got, gotAwaited := known.ReadAnswer(&tags)
				isRight := len(got.All)+len(now) == 0 || reflect.DeepEqual(got.All, now)
				if kept := got == known; !isRight || kept != (i == j && i > 0) || !slices.Equal(gotAwaited, awaited) {
					t.Errorf("%v after %v: got %v, awaited %v, kept %v", now, before, got.All, gotAwaited, kept)
				}
			}
		}
	}
}
