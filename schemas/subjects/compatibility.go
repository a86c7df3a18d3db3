package subjects

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
)

// Check returns why a schema is incompatible with a version. For the number 0 it makes the check of Register.
func (s *State) Check(r Request, number int32) ([]string, error) {
	earlier := s.newestFirst(r.Subject, Live)
	if v := s.find(r.Subject, number, Live); v != nil && number != 0 {
		earlier = slices.Values([]*Version{v})
	} else if number > 0 {
		return nil, errNoVersion(number)
	}
	c, err := s.prepare(r, Live)
	if err == nil {
		err = cmp.Or(r.RuleSet.check(), c.checkNew())
	}
	if err != nil {
		return nil, err
	}
	c.inherit()
	return c.compare(earlier)
}

// compare returns the differences from the first incompatible version among those that the level covers.
func (c *candidate) compare(newestFirst iter.Seq[*Version]) ([]string, error) {
	if validate := c.config.ValidateFields; validate != nil && *validate {
		if problems := c.reservedFieldProblems(first(newestFirst)); problems != nil {
			return problems, nil
		}
	}
	direction, transitive := strings.CutSuffix(c.config.Level, "_TRANSITIVE")
	if direction == "NONE" {
		return nil, nil
	}
	for v := range newestFirst {
		if group := c.config.Group; group != "" && v.Metadata.property(group) != c.Metadata.property(group) {
			continue
		}
		problems, err := c.differences(v, direction)
		if len(problems) > 0 {
			return append(problems, fmt.Sprintf("{oldSchemaVersion: %d}", v.Number), fmt.Sprintf("{compatibility: '%s'}", c.config.Level)), nil
		}
		if err != nil || !transitive {
			return nil, err
		}
	}
	return nil, nil
}

// reservedFieldProblems makes the check of validateFields. previous may be nil.
func (c *candidate) reservedFieldProblems(previous *Version) (problems []string) {
	reserved := c.Metadata.reservedFields()
	isReserved := func(name string) bool {
		_, found := slices.BinarySearch(reserved, name)
		return found
	}
	for _, name := range cmp.Or(previous, &Version{}).Metadata.reservedFields() {
		if !isReserved(name) {
			problems = append(problems, fmt.Sprintf("The old schema reserves the field %s, and the new one does not: keep it in %s.", name, reservedProperty))
		}
	}
	for _, name := range union(c.parsed.FieldNames(), nil) {
		if isReserved(name) {
			problems = append(problems, fmt.Sprintf("The new schema has the reserved field %s: give it another name.", name))
		}
	}
	return problems
}

func (c *candidate) differences(v *Version, direction string) (lines []string, _ error) {
	old, err := c.state.Parse(c.Parser, v.Subject, &v.Schema)
	if isUnreadable(err) {
		return []string{fmt.Sprintf("The old schema cannot be read, so delete it or set the level NONE: %v", err)}, nil
	} else if err != nil {
		return nil, err
	}
	var found []schemas.Difference
	lenient := c.config.Policy == lenientPolicy
	if direction != "FORWARD" {
		found = schemas.Compare(c.parsed, old, schemas.Comparison{Lenient: lenient})
	}
	if direction != "BACKWARD" {
		found = append(found, schemas.Compare(old, c.parsed, schemas.Comparison{Forward: true, Lenient: lenient})...)
	}
	for _, d := range found {
		lines = append(lines, d.String())
	}
	return lines, nil
}
