package top

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

// The dimensions by which usage is summed and selected.
const (
	User     = "user"
	ClientID = "client-id"
	Address  = "address"
	Topic    = "topic"
)

// Dimensions lists them all.
var Dimensions = []string{User, ClientID, Address, Topic}

func nameIn(k *usage.Key, dimension string) *string {
	return [...]*string{&k.User, &k.ClientID, &k.Address, &k.Topic}[slices.Index(Dimensions, dimension)]
}

// Query says which rows Read returns.
type Query struct {
	By     []string          // dimensions
	Only   map[string]string // dimension → name or family; a * at the end matches any text
	Broker *int32            // nil = all
	Sort   string            // the name of a column; "" = the time, or for topics the bytes
	// HideOwn leaves out the clients that nodes run for themselves and gregor's quiet tools, unless Only selects by client id.
	HideOwn bool
}

// Check returns a usage error unless Read accepts the query.
func (q Query) Check() error {
	isUnknown := func(dimension string) bool { return !slices.Contains(Dimensions, dimension) }
	if len(q.By) == 0 || slices.ContainsFunc(q.By, isUnknown) {
		return human.Usage("cannot sum by %q: choose among %s", strings.Join(q.By, ","), strings.Join(Dimensions, ", "))
	}
	var names []string
	for _, c := range q.Columns() {
		names = append(names, c.Name)
	}
	if q.Sort != "" && !slices.Contains(names, q.Sort) {
		return human.Usage("cannot sort these rows by %q: choose one of %s", q.Sort, strings.Join(names, ", "))
	}
	return nil
}

// HasTopics reports whether the query is about topics. Its rows then count only records.
func (q Query) HasTopics() bool {
	_, selectsTopic := q.Only[Topic]
	return selectsTopic || slices.Contains(q.By, Topic)
}

func (q Query) hidesNodes() bool {
	_, isAsked := q.Only[ClientID]
	return q.HideOwn && !isAsked
}

func (q Query) selects(k usage.Key) bool {
	for dimension, wanted := range q.Only {
		name := *nameIn(&k, dimension)
		prefix, isPrefix := strings.CutSuffix(wanted, usage.Several)
		if matches := name == wanted || fair.Family(name) == wanted || isPrefix && strings.HasPrefix(name, prefix); !matches {
			return false
		}
	}
	return true
}

// sum adds the rates of the brokers, except for hidden keys. Their periods do not begin at the same time.
func (q Query) sum(brokers [][]extensions.UsagePeriod, hidden map[usage.Key]bool) (rows []Row) {
	index := map[usage.Key]int{}
	for _, periods := range brokers {
		var seconds float64
		for _, p := range periods {
			seconds += float64(p.Ms) / 1000
		}
		for _, p := range periods {
			for _, counted := range p.Rows {
				if hidden[counted.UsageKey] || !q.selects(counted.UsageKey) {
					continue
				}
				key := q.keyOf(counted.UsageKey)
				if _, exists := index[key]; !exists {
					index[key] = len(rows)
					rows = append(rows, Row{UsageKey: key, Software: []string{}})
				}
				rows[index[key]].add(&counted, max(seconds, 1))
			}
		}
	}
	slices.SortFunc(rows, q.order())
	return rows
}

func (q Query) keyOf(full usage.Key) (key usage.Key) {
	for _, dimension := range q.By {
		*nameIn(&key, dimension) = *nameIn(&full, dimension)
	}
	return key
}

func (q Query) order() func(a, b Row) int {
	value := columns[slices.IndexFunc(columns, func(c Column) bool { return c.Name == cmp.Or(q.Sort, "time") })].Value
	return func(a, b Row) int {
		return cmp.Or(cmp.Compare(value(b), value(a)), cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut),
			cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Topic, b.Topic))
	}
}
