package load

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

type records = []*kgo.Record

// sixAcknowledged returns a history in which two partitions have acknowledged records in turn.
func sixAcknowledged() (h *History, stored records, values []history.Value) {
	h = NewHistory("t", 2)
	p := h.NewProducer(1, 8)
	for i := range int32(6) {
		r, finish := p.Next(i % 2)
		r.Offset = int64(i / 2)
		stored, values = append(stored, r), append(values, finish(r.Offset, nil).Value)
	}
	return h, stored, values
}

func copyAt(r *kgo.Record, partition int32, offset int64) *kgo.Record {
	other := *r
	other.Partition, other.Offset = partition, offset
	return &other
}

func altered(r *kgo.Record) *kgo.Record {
	r.Value[7]++
	return r
}

func expect(t *testing.T, found []history.Violation, want string) {
	t.Helper()
	var names []string
	for _, v := range found {
		names = append(names, v.Name)
	}
	slices.Sort(names)
	if got := strings.Join(slices.Compact(names), " "); got != want {
		t.Errorf("found %q, want %q: %v", got, want, found)
	}
}

func TestDamagedLogsAreFound(t *testing.T) {
	for want, damage := range map[string]func(records) records{
		"":                     func(r records) records { return r },
		"lost-write":           func(r records) records { return r[1:] },
		"altered":              func(r records) records { return append(r[:5], altered(r[5])) },
		"duplicate":            func(r records) records { return append(r, copyAt(r[5], 1, 3)) },
		"phantom":              func(r records) records { return append(r, copyAt(r[5], 0, 3)) },
		"duplicate lost-write": func(r records) records { return append(r[:5], copyAt(r[5], 1, 3)) },
	} {
		h, stored, _ := sixAcknowledged()
		logs := make([]history.Log, 2)
		for _, r := range damage(stored) {
			logs[r.Partition].Records = append(logs[r.Partition].Records, Seen(r))
		}
		expect(t, h.Check(logs), want)
	}
}

func TestDamagedTransactionsAreFound(t *testing.T) {
	for want, read := range map[string]func(records) records{
		"":             func(r records) records { return append(r[:2], r[4:]...) },
		"lost-txn":     func(r records) records { return r[:1] },
		"aborted-read": func(r records) records { return r },
		"torn-txn":     func(r records) records { return append(r[:2], r[4]) },
		"altered":      func(r records) records { return append(r[:1], altered(r[1])) },
		"duplicate":    func(r records) records { return append(r[:2], copyAt(r[1], 1, 3)) },
		"phantom":      func(r records) records { return append(r[:1], copyAt(r[1], 0, 3)) },
	} {
		h, stored, v := sixAcknowledged()
		list := []history.Transaction{
			{Outcome: history.OK, Values: v[:2]}, {Outcome: history.Failed, Values: v[2:4]}, {Outcome: history.Unknown, Values: v[4:]},
		}
		expect(t, h.CheckCommitted(list, read(stored)), want)
	}
}
