package integrity

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestSources(t *testing.T) {
	r := Replicas{Self: 2, Leader: 3, All: []ids.NodeID{1, 2, 3, 4}, InSync: []ids.NodeID{4, 2, 3}}
	for need, want := range map[Need]string{DamagedBatch: "[1 3 4]", DamagedSegment: "[3 4]", MissingSegment: "[3 4 1]"} {
		if got := fmt.Sprint(need.Sources(r)); got != want {
			t.Errorf("need %d asks %s, want %s", need, got, want)
		}
	}
	r.Leader = ids.NoNode
	if got := fmt.Sprint(MissingSegment.Sources(r)); got != "[4 3 1]" {
		t.Errorf("without a leader, %s are asked", got)
	}
}

func TestDivergedCopiesAreRefused(t *testing.T) {
	const none = ids.NoEpoch
	for name, c := range map[string]struct {
		Copy
		batch, segment bool
	}{
		"the same epoch":                   {Copy{false, 2, 2, 4, false}, false, false},
		"another known epoch":              {Copy{false, 3, 2, 4, false}, true, true},
		"another known epoch, and a match": {Copy{false, 3, 2, 4, true}, true, false},
		"an earlier epoch, and a match":    {Copy{false, 1, 2, 4, true}, true, true},
		"another known epoch, in sync":     {Copy{true, 3, 2, 4, false}, false, false},
		"an earlier epoch":                 {Copy{false, 1, 2, 4, false}, true, true},
		"an earlier epoch, in sync":        {Copy{true, 1, 2, 4, false}, false, false},
		"a later epoch":                    {Copy{false, 5, 2, 4, false}, true, true},
		"a later epoch, in sync":           {Copy{true, 5, 2, 4, false}, false, true},
		"a message of an old format":       {Copy{false, none, 2, 4, false}, false, false},
		"a history that begins later":      {Copy{false, 1, none, 4, false}, false, false},
		"a log that has lost its epochs":   {Copy{false, 1, none, none, false}, false, false},
	} {
		if DamagedBatch.Diverged(c.Copy) != c.batch {
			t.Errorf("%s: a batch must be refused: %v", name, c.batch)
		}
		if DamagedSegment.Diverged(c.Copy) != c.segment || MissingSegment.Diverged(c.Copy) != c.segment {
			t.Errorf("%s: a segment must be refused: %v", name, c.segment)
		}
	}
}
