package schema

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gregorbroker/gregor/schemas"
)

// usedID is what a key or a value has in the place of a schema id.
type usedID struct {
	id   schemas.ID
	part Part
}

// mapping is a schema of the source. A nil mapping stands for an id that the source does not know.
type mapping struct {
	version Version
	// isTopics means that the subject belongs to this part of this topic, so a record with the id needs no further proof.
	isTopics bool
	// isByRecord means that the subject is named after a record.
	isByRecord bool
	parsed     *schemas.Schema // nil if gregor cannot parse it
}

// idCache has the ids that all Rewriters of a Copier have asked for.
type idCache struct {
	turn     chan struct{} // lets one Rewriter at a time use the Copier
	mappings map[usedID]*mapping
	misses   int
	// all has every id of the source. Binary data can look like ever new ids, so it is read after maxMisses. It never changes.
	all map[schemas.ID]bool
}

func newIDCache() idCache {
	return idCache{turn: make(chan struct{}, 1), mappings: map[usedID]*mapping{}}
}

func (c *Copier) takeTurn() (end func()) {
	c.ids.turn <- struct{}{}
	return func() { <-c.ids.turn }
}

// find asks the source for an id. It also returns idCache.all.
func (c *Copier) find(ctx context.Context, used usedID) (_ *mapping, all map[schemas.ID]bool, _ error) {
	defer c.takeTurn()()
	if m, isKnown := c.ids.mappings[used]; isKnown || c.ids.all != nil && !c.ids.all[used.id] {
		return m, c.ids.all, nil
	}
	own := c.From + "-" + used.part.String()
	v, err := c.Source.ByID(ctx, used.id, own)
	if Status(err) == http.StatusNotFound {
		c.ids.mappings[used] = nil
		if c.ids.misses++; c.ids.misses < maxMisses || c.ids.all != nil {
			return nil, c.ids.all, nil
		}
		c.ids.all, err = c.Source.allIDs(ctx)
		return nil, c.ids.all, err
	}
	if err == nil && v.Subject == "" {
		err = fmt.Errorf("registry %s names no subject for it", c.Source.Address)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("schema %s: %w", used.id, err)
	}
	m := &mapping{version: v, isTopics: v.Subject == own}
	if m.parsed, err = c.Source.Parse(ctx, v); IsUnavailable(err) {
		return nil, nil, err
	} else if err == nil {
		name := m.parsed.RecordName(schemas.Payload{})
		m.isByRecord = v.Subject == name || v.Subject == c.From+"-"+name
	}
	c.ids.mappings[used] = m
	return m, c.ids.all, nil
}

func (r *Registry) allIDs(ctx context.Context) (map[schemas.ID]bool, error) {
	l, err := newLister(ctx, r)
	if err != nil {
		return nil, r.explain(err)
	}
	versions, err := l.versions(ctx)
	if err != nil && unlessMissing(err) == nil {
		versions, err = l.versionsBySubject(ctx)
	}
	if err != nil {
		return nil, r.explain(err)
	}
	all := map[schemas.ID]bool{}
	for _, v := range versions {
		all[schemas.ID{Number: v.ID}], all[schemas.ID{GUID: v.ComputeGUID(), IsGUID: true}] = true, true
	}
	return all, nil
}

// prefixFor registers a schema in the target, and returns the encoded id that replaces a record's.
func (c *Copier) prefixFor(ctx context.Context, used usedID, m *mapping) ([]byte, error) {
	defer c.takeTurn()()
	s, err := c.subject(ctx, m.version.Subject)
	if err != nil {
		return nil, err
	}
	copied, err := c.version(ctx, s, int32(m.version.Version))
	if err != nil {
		return nil, err
	}
	if guid, _ := ParseID(copied.GUID); used.id.IsGUID && guid.IsGUID {
		return append([]byte{1}, guid.GUID[:]...), nil
	}
	return schemas.AppendID(nil, copied.ID), c.checkContext(ctx, used.part, s, copied)
}

// checkContext rejects a number that the copy's readers would find in another context of the registry first.
func (c *Copier) checkContext(ctx context.Context, part Part, s *copiedSubject, copied registered) error {
	if copied.ID == 0 || s.name[0] != ':' {
		return nil
	}
	id := schemas.ID{Number: copied.ID}
	meant, err := c.Target.ByID(ctx, id, s.name)
	if err != nil {
		return err
	}
	found, err := c.Target.ByID(ctx, id, c.To+"-"+part.String())
	if err == nil && found.Schema != meant.Schema {
		return fmt.Errorf("readers of the copy would confuse the id %s of %q with that of %q: copy the registry with 'gregor mirror', "+
			"and add --no-schemas", id, s.name, found.Subject)
	}
	return err
}
