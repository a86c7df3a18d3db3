package quota

import (
	"github.com/gregorbroker/gregor/tools/human"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The keys of quotas.
const (
	ProducerRate   = "producer_byte_rate"
	ConsumerRate   = "consumer_byte_rate"
	RequestTime    = "request_percentage"
	MutationRate   = "controller_mutation_rate"
	ConnectionRate = "connection_creation_rate"
)

// Keys returns the keys that an entity can have.
func (e Entity) Keys() []string {
	if _, ok := e["ip"]; ok {
		return []string{ConnectionRate}
	}
	return []string{ProducerRate, ConsumerRate, RequestTime, MutationRate}
}

// CheckKey returns a usage error unless the entity can have the key.
func (e Entity) CheckKey(key string) error {
	if slices.Contains(e.Keys(), key) {
		return nil
	}
	return human.Usage("%q: users and client ids have %s; addresses have %s", key, strings.Join(Entity{}.Keys(), ", "), ConnectionRate)
}

// Parse parses KEY=VALUE.
func (e Entity) Parse(pair string) (Quota, error) {
	key, text, _ := strings.Cut(pair, "=")
	if err := e.CheckKey(key); err != nil {
		return Quota{}, err
	}
	unit, example := "/s", "20"
	if key == RequestTime {
		unit, example = "%", "50%"
	}
	text = strings.TrimSuffix(strings.TrimSpace(text), unit)
	value, err := strconv.ParseFloat(text, 64)
	if key == ProducerRate || key == ConsumerRate {
		var n int64
		n, err = human.ParseBytes(text)
		value, example = float64(n), "10MiB or 500kB"
	}
	if err != nil || !(value > 0) || math.IsInf(value, 0) || key == ConnectionRate && value != math.Trunc(value) {
		return Quota{}, human.Usage("%s: write a value above 0, such as %s=%s; 'gregor quota unset' removes a quota", pair, key, example)
	}
	return Quota{e, key, value}, nil
}

// exactBytes returns a size in the largest unit that needs no rounding.
func exactBytes(n float64) string {
	for _, unit := range []struct {
		name  string
		bytes float64
	}{{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"KB", 1e3}} {
		if math.Mod(n, unit.bytes) == 0 {
			return strconv.FormatFloat(n/unit.bytes, 'f', -1, 64) + " " + unit.name
		}
	}
	return strconv.FormatFloat(n, 'f', -1, 64) + " B"
}

// Limit returns the value with its unit, as Parse accepts it.
func (q *Quota) Limit() string {
	number := strconv.FormatFloat(q.Value, 'f', -1, 64)
	switch q.Key {
	case ProducerRate, ConsumerRate:
		return exactBytes(q.Value) + "/s"
	case RequestTime:
		return number + "%"
	case MutationRate, ConnectionRate:
		return number + "/s"
	}
	return number
}

// LimitIn returns the Limit of a key among the quotas of one entity, or "" if the key is not set.
func LimitIn(quotas []Quota, key string) string {
	for _, q := range quotas {
		if q.Key == key {
			return q.Limit()
		}
	}
	return ""
}
