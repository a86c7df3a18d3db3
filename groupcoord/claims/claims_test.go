package claims

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Ranges{
		"accept:0-9,12":              {{0, 9}, {12, 12}},
		" accept: 12 ,\t0 - 9\n":     {{0, 9}, {12, 12}},
		"accept:0-9,12\x00":          {{0, 9}, {12, 12}},
		"accept:3,1-2,0,7-7":         {{0, 3}, {7, 7}},
		"accept:9223372036854775806": {{1<<63 - 2, 1<<63 - 2}},
	} {
		if got, err := Parse(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "accept", "accept:", "ACCEPT:1", "reject:1", "accept:1,", "accept:,1", "accept:-1", "accept:+1", "accept:1-",
		"accept:2-1", "accept:1-2-3", "accept:1 2", "accept:0x1", "accept:1_0", "accept:9223372036854775807", "accept:99999999999999999999"} {
		if got, err := Parse(text); err != ErrSyntax {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestParseLimit(t *testing.T) {
	list := func(n, step int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprint(&b, ",", i*step)
		}
		return "accept:" + b.String()[1:]
	}
	if got, err := Parse(list(MaxRanges, 2)); err != nil || len(got) != MaxRanges {
		t.Errorf("at the limit: %d ranges, %v", len(got), err)
	}
	if _, err := Parse(list(MaxRanges+1, 2)); err != ErrTooMany {
		t.Errorf("above the limit: %v", err)
	}
	if got, err := Parse(list(2*MaxRanges, 1)); err != nil || len(got) != 1 {
		t.Errorf("consecutive offsets: %d ranges, %v", len(got), err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("accept:0-9,12")
	f.Add("accept: 9223372036854775806, 3 - 4,1")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if err != nil {
			return
		}
		var items []string
		for _, r := range got {
			items = append(items, fmt.Sprint(r.First, "-", r.Last))
		}
		if again, _ := Parse("accept:" + strings.Join(items, ",")); !got.valid() || !slices.Equal(got, again) {
			t.Fatalf("%v, then %v", got, again)
		}
	})
}

func FuzzMessages(f *testing.F) {
	c := Claim{ID: -5, StateEpoch: 3, Ranges: Ranges{{0, 9}, {12, 12}}}
	request := Request{Op: Commit, Key: deliverystate.Key{Group: "g", TopicID: ids.TopicID{1}, Partition: 2}, Claim: c}
	reply := Reply{Status: Done, StateEpoch: 4, Claims: []Claim{c, c}}
	if got, err := ReadRequest(request.AppendTo(nil)); err != nil || !reflect.DeepEqual(got, request) || !reflect.DeepEqual(ReadReply(reply.AppendTo(nil)), reply) {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(request.AppendTo(nil))
	f.Add(reply.AppendTo(nil))
	request.Claim.Ranges = Ranges{{3, 2}}
	f.Add(request.AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := ReadRequest(b); err == nil {
			if again, err := ReadRequest(q.AppendTo(nil)); err != nil || !reflect.DeepEqual(q, again) || q.Op != List && !q.Claim.Ranges.valid() {
				t.Fatalf("%+v, then %+v, %v", q, again, err)
			}
		}
		if a := ReadReply(b); !reflect.DeepEqual(a, ReadReply(a.AppendTo(nil))) {
			t.Fatalf("%+v", a)
		}
	})
}

// rangesOf and bitsOf convert between a set and its naive form.
func rangesOf(bits uint16) Ranges {
	var list []Range
	for i := range ids.Offset(16) {
		if bits>>i&1 == 1 {
			list = append(list, Range{i, i})
		}
	}
	set, _ := Join(list)
	return set
}

func bitsOf(a Ranges) (bits uint16) {
	for _, r := range a {
		for i := r.First; i <= r.Last; i++ {
			bits |= 1 << i
		}
	}
	return bits
}

func TestSetOperations(t *testing.T) {
	for a := range uint16(256) {
		for b := range uint16(256) {
			x, y := rangesOf(a), rangesOf(b)
			joined, err := Join(slices.Concat(x, y))
			if overlap := a&b != 0; x.Overlaps(y) != overlap || (err == ErrTwice) != overlap || !overlap && !slices.Equal(joined, rangesOf(a|b)) ||
				!slices.Equal(x.without(y), rangesOf(a&^b)) {
				t.Fatalf("%v and %v", x, y)
			}
		}
	}
}

// naiveClaim is a claim of the model.
type naiveClaim struct {
	id       int64
	key      deliverystate.Key
	producer Producer
	bits     uint16
	phase    phase
}

// tableModel runs a Table beside a list of claims, and keeps the log from which a new coordinator loads.
type tableModel struct {
	table  Table
	claims []*naiveClaim
	log    []func(*Table)
	lastID int64
}

var modelKeys = []deliverystate.Key{{Group: "a"}, {Group: "a", Partition: 1}, {Group: "b"}}

func (m *tableModel) append(t *rapid.T, r runtime.Record, producerID int64) {
	key, _ := records.ParseKey(r.Key)
	value, _, _ := records.ParseValue(key, r.Value)
	v, _ := value.(*records.ShareClaimValue)
	m.log = append(m.log, func(table *Table) {
		if err := table.Replay(key.(*records.ShareClaimKey), v, producerID); err != nil {
			t.Fatal(err)
		}
	})
	m.log[len(m.log)-1](&m.table)
}

func (m *tableModel) pick(t *rapid.T, p phase) (*naiveClaim, *Entry) {
	i := slices.IndexFunc(m.claims, func(c *naiveClaim) bool { return c.phase == p && rapid.Bool().Draw(t, "this") })
	if i < 0 {
		t.Skip()
	}
	return m.claims[i], m.table.matching(func(e *Entry) bool { return e.ID == m.claims[i].id })[0]
}

func (m *tableModel) Reserve(t *rapid.T) {
	p := Producer{rapid.Int64Range(0, 2).Draw(t, "producer"), rapid.Int16Range(0, 1).Draw(t, "epoch")}
	var list []Accepted
	var added []*naiveClaim
	var refusals []error
	for _, k := range modelKeys[rapid.IntRange(0, 2).Draw(t, "first key"):] {
		bits := rapid.Uint16Range(1, 7).Draw(t, "bits") << rapid.IntRange(0, 12).Draw(t, "shift")
		list = append(list, Accepted{k, rangesOf(bits)})
		for _, c := range m.claims {
			switch {
			case c.key != k || c.bits&bits == 0:
			case c.producer == p && c.phase == open:
				bits &^= c.bits
			case c.producer == p && c.phase == reserved:
				refusals = append(refusals, ErrPending)
			default:
				refusals = append(refusals, ErrTaken)
			}
		}
		if bits != 0 {
			added = append(added, &naiveClaim{key: k, producer: p, bits: bits})
		}
	}
	got, err := m.table.Reserve(p, list, func() int64 { m.lastID++; return m.lastID })
	if len(refusals) > 0 {
		if err == nil || !errors.Is(errors.Join(refusals...), err) {
			t.Fatalf("got %v, want one of %v", err, refusals)
		}
		return
	}
	if err != nil || len(got) != len(added) {
		t.Fatalf("got %v, %v", got, err)
	}
	for i, c := range added {
		c.id, m.claims = got[i].ID, append(m.claims, c)
	}
}

func (m *tableModel) Open(t *rapid.T) {
	c, e := m.pick(t, reserved)
	c.phase = open
	m.append(t, e.Record(7), c.producer.ID)
}

func (m *tableModel) Repeat(t *rapid.T) {
	c, _ := m.pick(t, open)
	m.append(t, m.table.Repeat(c.producer)[0], c.producer.ID)
}

func (m *tableModel) Cancel(t *rapid.T) {
	c, e := m.pick(t, reserved)
	c.phase = removed
	m.table.Cancel(e)
}

func (m *tableModel) Marker(t *rapid.T) {
	id, commit := rapid.Int64Range(0, 2).Draw(t, "producer"), rapid.Bool().Draw(t, "commit")
	m.log = append(m.log, func(table *Table) { table.EndTransaction(id, commit) })
	ended := len(m.table.EndTransaction(id, commit))
	for _, c := range m.claims {
		if c.producer.ID != id || c.phase == committed {
			continue
		}
		if c.phase == open {
			ended--
		}
		if c.phase == open && commit {
			c.phase = committed
		} else {
			c.phase = removed
		}
	}
	if ended != 0 {
		t.Fatalf("%d claims too many have ended", ended)
	}
}

func (m *tableModel) Settle(t *rapid.T) {
	c, e := m.pick(t, committed)
	c.phase = removed
	m.append(t, e.Tombstone(), batch.NoProducerID)
}

func (m *tableModel) DeleteGroup(t *rapid.T) {
	for _, r := range m.table.DeleteGroup("b") {
		m.append(t, r, batch.NoProducerID)
	}
	m.claims = slices.DeleteFunc(m.claims, func(c *naiveClaim) bool { return c.key.Group == "b" })
}

func (m *tableModel) Load(*rapid.T) {
	m.table = Table{}
	for _, replay := range m.log {
		replay(&m.table)
	}
	m.claims = slices.DeleteFunc(m.claims, func(c *naiveClaim) bool { return c.phase == reserved })
}

func (m *tableModel) Check(t *rapid.T) {
	m.claims = slices.DeleteFunc(m.claims, func(c *naiveClaim) bool { return c.phase == removed })
	all := m.table.matching(func(*Entry) bool { return true })
	if !slices.EqualFunc(all, m.claims, func(e *Entry, c *naiveClaim) bool {
		return naiveClaim{e.ID, e.Key, e.producer, bitsOf(e.Ranges), e.phase} == *c && (e.StateEpoch == UnknownEpoch) == e.Reserved() &&
			slices.Contains(m.table.Unsettled(), e) == (c.phase == committed)
	}) {
		t.Fatalf("the table has %d claims, and differs from the model with %d", len(all), len(m.claims))
	}
	for _, k := range modelKeys {
		var taken uint16
		for _, c := range m.table.List(k) {
			if taken&bitsOf(c.Ranges) != 0 {
				t.Fatalf("claims overlap: %v", m.table.List(k))
			}
			taken |= bitsOf(c.Ranges)
		}
	}
	if len(all) == 0 && len(m.table.byKey)+len(m.table.byProducer) > 0 {
		t.Fatal("an empty table keeps entries")
	}
}

func TestTableAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { t.Repeat(rapid.StateMachineActions(&tableModel{})) })
}
