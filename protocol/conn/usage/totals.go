package usage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The limits of the totals. Each row becomes up to two series of /metrics, and each rack up to three.
const (
	maxUserRows = 16_000 // rows that name a user and a topic
	maxUserSums = 2_000  // further rows, which name only a user
	maxRacks    = 100
)

// UnknownRack is the rack of a client or a broker that names none.
const UnknownRack = "unknown"

// UserBytes are the bytes of record batches that a user has sent to a topic, or read from it, on this broker.
type UserBytes struct {
	User, Topic string
	In, Out     int64
}

// RackBytes are the bytes of record batches that this broker has exchanged with the clients and brokers of one rack.
type RackBytes struct {
	Produced, Consumed, Replicated int64
}

// Totals count from the start of the broker. They never fall, because a row that has a name keeps it.
type Totals struct {
	Users []UserBytes
	Racks map[string]RackBytes // they include the deleted topics
}

// Totals returns the current totals, and forgets the rows of topics that no longer exist. `open` are the meters of the
// open connections. The function `exists` must not block.
func (t *Table) Totals(open []*Meter, exists func(topic string) bool) Totals {
	keepAll(open)
	t.mu.Lock()
	all := Totals{slices.Clone(t.users.rows), maps.Clone(t.racks)}
	t.mu.Unlock()
	isDeleted := func(row UserBytes) bool { return row.Topic != Other && !exists(row.Topic) }
	before := len(all.Users)
	if all.Users = slices.DeleteFunc(all.Users, isDeleted); len(all.Users) < before {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.users.delete(isDeleted)
	}
	return all
}

type userKey struct{ user, topic string }

// userTotals gives up the topic before the user, because other metrics have the totals of each topic.
type userTotals struct {
	rows  []UserBytes
	index map[userKey]int
	sums  int // rows whose topic is Other
}

func (u *userTotals) add(user, topic string, in, out int64) {
	row := u.rowOf(userKey{user, topic})
	row.In += in
	row.Out += out
}

func (u *userTotals) rowOf(key userKey) *UserBytes {
	i, exists := u.index[key]
	switch {
	case exists:
		return &u.rows[i]
	case key.topic != Other && len(u.rows)-u.sums >= maxUserRows:
		return u.rowOf(userKey{key.user, Other})
	case key.topic == Other && key.user != Other && u.sums >= maxUserSums:
		return u.rowOf(userKey{Other, Other})
	case key.topic == Other:
		u.sums++
	}
	u.index[key] = len(u.rows)
	u.rows = append(u.rows, UserBytes{User: key.user, Topic: key.topic})
	return &u.rows[len(u.rows)-1]
}

func (u *userTotals) delete(isDeleted func(UserBytes) bool) {
	u.rows = slices.DeleteFunc(u.rows, isDeleted)
	clear(u.index)
	for i, row := range u.rows {
		u.index[userKey{row.User, row.Topic}] = i
	}
}

// Rack is the rack of a connection's peer.
type Rack struct {
	Name string // "" if it is not known
	// IsOfBroker exempts the rack from the limit, which clients can reach with invented names.
	IsOfBroker bool
}

// rackTotals has at most maxRacks entries, besides Other, UnknownRack and the racks of brokers.
type rackTotals map[string]RackBytes

func (r rackTotals) add(rack Rack, more RackBytes) {
	if more == (RackBytes{}) {
		return
	}
	name := RackName(rack.Name)
	if _, exists := r[name]; !exists && len(r) >= maxRacks && !rack.IsOfBroker && name != UnknownRack {
		name = Other
	}
	sum := r[name]
	r[name] = RackBytes{sum.Produced + more.Produced, sum.Consumed + more.Consumed, sum.Replicated + more.Replicated}
}

// RackName returns the name that a rack has in the totals.
func RackName(rack string) string { return cmp.Or(validName(Shorten(rack)), UnknownRack) }

// validName replaces the bytes that are not UTF-8. If they were escaped later, two rows could become the same series.
func validName(name string) string { return strings.ToValidUTF8(name, "\uFFFD") }
