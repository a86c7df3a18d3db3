package subjects

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/schemas"
)

// maxSearched is the number of a subject's newest versions in which a schema is also found with another text. Each must be parsed.
const maxSearched = 200

// LookUp returns the version of a subject that has a schema.
func (s *State) LookUp(r Request, f Filter) (*Version, error) {
	if _, err := s.Version(r.Subject, Latest, f); err != nil {
		return nil, err
	}
	r.Version = 0
	c, invalid := s.prepare(r, WithDeleted)
	if invalid != nil && !isUnreadable(invalid) {
		return nil, invalid
	}
	v, err := c.lookUp(f)
	switch {
	case v != nil || err != nil:
		return v, err
	case c.otherIndexes != nil:
		return c.settleForOtherIndexes()
	}
	return nil, cmp.Or(invalid, errNoSchema)
}

// lookUp searches for the schema as it is, and then with what it inherits. It returns nil if the subject has neither.
func (c *candidate) lookUp(f Filter) (*Version, error) {
	if v, err := c.search(f); v != nil || err != nil {
		return v, err
	}
	before := c.Schema
	c.inherit()
	if c.Metadata == before.Metadata && c.RuleSet == before.RuleSet {
		return nil, nil
	}
	return c.search(f)
}

func (c *candidate) search(f Filter) (*Version, error) {
	s, id := c.state, schemas.ID{GUID: c.ComputeGUID(), IsGUID: true}
	likely := cmp.Or(s.InSubject(id, c.Subject, Live), s.InSubject(id, c.Subject, f))
	if c.Version != 0 {
		likely = s.find(c.Subject, c.Version, f)
	}
	if same, err := c.matches(likely); same {
		return likely, nil
	} else if err != nil || c.Version != 0 {
		return nil, err
	}
	searched := 0
	for v := range s.newestFirst(c.Subject, f) {
		searched++
		hasSameText := v.Text == c.sentText || v.Text == c.Text
		if searched > maxSearched && !hasSameText {
			continue
		}
		if same, err := c.matches(v); same {
			return v, nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// matches reports whether the client may write its records with the id of v, which may be nil.
func (c *candidate) matches(v *Version) (bool, error) {
	same, err := c.equals(v)
	hasIndexes := c.Format == schemas.Protobuf && c.parsed != nil
	if !same || !hasIndexes || v.Text == c.Text {
		return same, err
	}
	return c.hasIndexesOf(v)
}

// equals reports whether v has the schema, also if another registry has printed it. v may be nil.
func (c *candidate) equals(v *Version) (bool, error) {
	if v == nil || v.Format != c.Format || !c.sameContract(v) {
		return false, nil
	}
	sameReferences := slices.Equal(sortedReferences(c.References), sortedReferences(v.References))
	inlined := c.Format == "" && len(c.References) == 0 // Java's Avro serializer sends referenced types in their places
	switch {
	case !sameReferences && !inlined:
		return false, nil
	case v.Text == c.Text:
		return sameReferences, nil
	case sameReferences && v.Text == c.sentText:
		return true, nil
	case c.parsed == nil:
		return sameReferences && sameTokens(v.Text, c.Text), nil
	}
	stored, err := c.state.Parse(c.Parser, v.Subject, &v.Schema)
	switch {
	case isUnreadable(err):
		return false, nil
	case err != nil:
		return false, err
	case !sameReferences:
		return stored.Formatted("resolved") == c.parsed.Text(), nil
	case c.anyLayout || stored.Text() != v.Text: // Karapace sorts the keys of JSON
		return stored.Normalized() == c.parsed.Normalized(), nil
	}
	return false, nil
}

func isUnreadable(err error) bool { return CodeOf(err) == BadSchema || CodeOf(err) == TooLarge }

func (c *candidate) sameContract(v *Version) bool {
	if c.Metadata == v.Metadata && c.RuleSet == v.RuleSet {
		return true
	}
	number := c.Metadata.property(versionProperty)
	numberFits := slices.Contains([]string{"", v.Metadata.property(versionProperty), strconv.Itoa(int(v.Number))}, number)
	sameMetadata := numberFits && sameJSON(c.Metadata.unnumbered(), v.Metadata.unnumbered())
	return sameMetadata && sameJSON(cmp.Or(c.RuleSet, &RuleSet{}), cmp.Or(v.RuleSet.Completed(), &RuleSet{}))
}
