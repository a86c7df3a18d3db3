package image

import (
	"maps"
	"sort"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
)

// QuotaEntityPart is one part of a quota entity. Type is "user", "client-id" or "ip". A nil
// Name is the default entity of that type.
type QuotaEntityPart struct {
	Type string
	Name *string
}

// QuotaEntity identifies the clients to which a quota applies. Its parts are sorted by type,
// and each type occurs once.
type QuotaEntity []QuotaEntityPart

// Quota holds the quotas of one entity.
type Quota struct {
	Entity QuotaEntity
	Values map[string]float64 // never empty in an image
}

// ClientQuotas holds all client quotas. The zero value is empty.
type ClientQuotas struct {
	byEntity sortedmap.Map[string, *Quota]
}

// Of returns the quotas that are set for exactly this entity, or nil.
func (c *ClientQuotas) Of(e QuotaEntity) map[string]float64 {
	if q, ok := sortedmap.Read(c.byEntity).Get(e.key()); ok {
		return q.Values
	}
	return nil
}

// Each calls f for all entities until f returns false.
func (c *ClientQuotas) Each(f func(*Quota) bool) {
	sortedmap.Read(c.byEntity).Scan(func(_ string, q *Quota) bool { return f(q) })
}

// Len returns the number of entities with at least one quota.
func (c *ClientQuotas) Len() int { return sortedmap.Read(c.byEntity).Len() }

// key returns a string that is different for different entities. Each text is preceded by its
// length, and a 0 stands for the default entity.
func (e QuotaEntity) key() string {
	var b []byte
	text := func(s string) {
		b = append(b, byte(len(s)>>16)|1<<7, byte(len(s)>>8), byte(len(s)))
		b = append(b, s...)
	}
	for _, p := range e {
		text(p.Type)
		if p.Name == nil {
			b = append(b, 0)
		} else {
			text(*p.Name)
		}
	}
	return string(b)
}

// NewQuotaEntity returns the entity of a record.
func NewQuotaEntity(parts []records.EntityData) (entity QuotaEntity) {
	for _, p := range parts {
		entity = append(entity, QuotaEntityPart{p.EntityType, p.EntityName})
	}
	sort.Slice(entity, func(i, j int) bool { return entity[i].Type < entity[j].Type })
	return entity
}

// replayQuota sets or removes one quota of an entity.
func (d *Delta) replayQuota(r *records.ClientQuotaRecord) error {
	entity := NewQuotaEntity(r.Entity)
	for i := 1; i < len(entity); i++ {
		if entity[i].Type == entity[i-1].Type {
			return replayErrorf("quota entity with %q twice", entity[i].Type)
		}
	}
	next := &Quota{Entity: entity, Values: map[string]float64{}}
	if q, ok := d.quotas.get(entity.key()); ok && !(d.snapshot && !d.quotas.touched(entity.key())) {
		next.Values = maps.Clone(q.Values)
	}
	if r.Remove {
		delete(next.Values, r.Key)
	} else {
		next.Values[r.Key] = r.Value
	}
	if len(next.Values) == 0 {
		d.quotas.remove(entity.key())
	} else {
		d.quotas.set(entity.key(), next)
	}
	return nil
}
