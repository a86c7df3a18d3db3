package usage

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Key and Row are stored as they are sent.
type (
	Key = extensions.UsageKey
	Row = extensions.UsageRow
)

// Add adds a row to a sum, whose key stays.
func Add(sum, row *Row) {
	sum.Software, sum.Group = commonName(sum.Software, row.Software), commonName(sum.Group, row.Group)
	sum.Refusal = cmp.Or(sum.Refusal, row.Refusal)
	for i, n := range row.Counts {
		sum.Counts[i] += n
	}
}

// When maxRows are in use, all but the largestRows may be summed, until at most rowsAfterSumming remain.
const (
	maxRows          = 1024
	rowsAfterSumming = 640
	largestRows      = 256
)

// summary says which parts of their keys summed rows give up. A client id that is kept is reduced to its family.
type summary struct{ user, clientID, address, topic bool }

// summaries are tried in this order. The last one leaves a single row.
var summaries = []summary{
	{},
	{address: true},
	{clientID: true},
	{clientID: true, address: true},
	{user: true, clientID: true},
	{user: true, clientID: true, address: true},
	{user: true, clientID: true, address: true, topic: true},
}

func (s summary) keyOf(k Key) Key {
	part := func(name string, isGivenUp bool) string {
		if isGivenUp {
			return Several
		}
		return name
	}
	return Key{User: part(k.User, s.user), ClientID: part(fair.Family(k.ClientID), s.clientID),
		Address: part(k.Address, s.address), Topic: part(k.Topic, s.topic)}
}

// boundedRows has at most maxRows rows with different keys. The zero value is empty.
type boundedRows struct {
	rows  []Row
	index map[Key]int
}

func (b *boundedRows) add(row *Row) {
	b.put(row)
	if len(b.rows) < maxRows {
		return
	}
	for _, s := range summaries {
		b.sumSmallRows(s)
		if len(b.rows) <= rowsAfterSumming {
			return
		}
	}
}

func (b *boundedRows) put(row *Row) {
	if i, exists := b.index[row.UsageKey]; exists {
		Add(&b.rows[i], row)
		return
	}
	if b.index == nil {
		b.index = map[Key]int{}
	}
	b.index[row.UsageKey] = len(b.rows)
	b.rows = append(b.rows, *row)
}

// sumSmallRows sums the small rows that have the same summary key. A row that would stay alone keeps its own key.
func (b *boundedRows) sumSmallRows(s summary) {
	first := map[Key]int{}
	for _, i := range b.largestFirst()[largestRows:] {
		key := s.keyOf(b.rows[i].UsageKey)
		if other, exists := first[key]; exists {
			b.rows[i].UsageKey, b.rows[other].UsageKey = key, key
		} else {
			first[key] = i
		}
	}
	rows := b.rows
	b.rows = rows[:0]
	clear(b.index)
	for i := range rows {
		b.put(&rows[i])
	}
}

// largestFirst returns the indexes of the rows. The size of a row is its largest share of any counter, so that a
// client with many failed logins ranks like one with many bytes.
func (b *boundedRows) largestFirst() []int {
	var total Row
	for i := range b.rows {
		Add(&total, &b.rows[i])
	}
	order, shares := make([]int, len(b.rows)), make([]float64, len(b.rows))
	for i := range b.rows {
		order[i] = i
		for counter, n := range &b.rows[i].Counts {
			if n > 0 {
				shares[i] = max(shares[i], float64(n)/float64(total.Counts[counter]))
			}
		}
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Compare(shares[j], shares[i]) })
	return order
}
