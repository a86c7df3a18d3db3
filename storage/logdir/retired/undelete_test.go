package retired

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestWhichLogReturns(t *testing.T) {
	type nodes = []ids.NodeID
	type logs = map[ids.NodeID]WaitingLog
	crashed := func(end ids.Offset, epoch ids.LeaderEpoch) WaitingLog {
		return WaitingLog{End: ids.OffsetAndEpoch{Offset: end, Epoch: epoch}}
	}
	certain := WaitingLog{End: crashed(10, 2).End, Certain: true}
	damaged := WaitingLog{End: certain.End, Certain: true, Damaged: true}
	for name, c := range map[string]struct {
		inSync   nodes
		logs     logs
		want     nodes
		complete bool
	}{
		"one certain log is enough":           {nodes{1, 2}, logs{2: certain}, nodes{2}, true},
		"equal logs return together":          {nodes{1, 2}, logs{1: certain, 2: certain}, nodes{1, 2}, true},
		"a log outside the ISR is left out":   {nodes{1}, logs{1: certain, 3: crashed(20, 2)}, nodes{1}, true},
		"after crashes all are compared":      {nodes{1, 2}, logs{1: crashed(9, 2), 2: crashed(10, 2)}, nodes{2}, true},
		"after crashes one is missing":        {nodes{1, 2}, logs{1: crashed(9, 2)}, nodes{1}, false},
		"a later epoch beats a higher offset": {nodes{1, 2}, logs{1: crashed(20, 1), 2: crashed(10, 2)}, nodes{2}, true},
		"a damaged log proves nothing":        {nodes{1}, logs{1: damaged, 3: crashed(11, 2)}, nodes{3}, false},
		"it ends before the known end":        {nodes{1}, logs{1: crashed(4, 2)}, nodes{1}, false},
		"without an ISR all are needed":       {nil, logs{1: certain, 2: certain}, nodes{1, 2}, false},
		"no log is left":                      {nodes{1}, nil, nil, false},
	} {
		got, complete := Undeletion{Replicas: nodes{1, 2, 3}, InSync: c.inSync, End: 5, Logs: c.logs}.ChooseLog()
		if !slices.Equal(got, c.want) || complete != c.complete {
			t.Errorf("%s: brokers %v, complete %v", name, got, complete)
		}
	}
}
