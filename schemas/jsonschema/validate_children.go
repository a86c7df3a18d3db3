package jsonschema

import (
	"cmp"
	"strconv"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// child validates an item or a property of parent, and marks it as evaluated. A nil schema does neither.
func (c *validation) child(schema, parent *value, i int) error {
	if c.spend(1); schema == nil {
		return nil
	}
	start, v := len(c.evaluated), parent.Items[i]
	if err := c.apply(schema, v); err != nil {
		return jsontree.Within(cmp.Or(v.Key, strconv.Itoa(i)), err)
	}
	c.evaluated = append(c.evaluated[:start], v)
	return nil
}

func (c *validation) items(schema, v *value) error {
	first, others := c.tuple(schema)
	for i := range v.Items {
		sub := others
		if i < len(first) {
			sub = first[i]
		}
		if err := c.child(sub, v, i); err != nil {
			return err
		}
	}
	return nil
}

func (c *validation) unique(items []*value) bool {
	seen := set{}
	for _, item := range items {
		seen[c.canonical(item)] = true
	}
	return c.spend(len(items)) && len(seen) == len(items)
}

func (c *validation) contains(schema, k, v *value) error {
	start := len(c.evaluated)
	for i := 0; i < len(v.Items) && c.stepsLeft >= 0; i++ {
		_ = c.child(k, v, i) // the matches are marked
	}
	count, least := len(c.evaluated)-start, c.get(schema, "minContains")
	if c.owners[schema].draft < 2020 {
		c.evaluated = c.evaluated[:start]
	}
	return cmp.Or(demand(count > 0 || least != nil, k), withinLimit(count, least), withinLimit(count, c.get(schema, "maxContains")))
}

func (c *validation) properties(schema, v *value) error {
	named, patterns, names := schema.Get("properties"), schema.Get("patternProperties").All(), c.get(schema, "propertyNames")
	for i, property := range v.Items {
		if !c.spend(len(property.Key) / 64) {
			return errTooCostly
		}
		if names != nil && c.apply(names, &value{Kind: jsontree.String, Text: property.Key}) != nil {
			return jsontree.Within(property.Key, violation{names})
		}
		start := len(c.evaluated)
		err := c.child(named.Get(property.Key), v, i)
		for _, sub := range patterns {
			if err == nil && c.matches(sub.Key, property.Key) {
				err = c.child(sub, v, i)
			}
		}
		if err == nil && len(c.evaluated) == start {
			err = c.child(schema.Get("additionalProperties"), v, i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *validation) required(names, v *value) error {
	for _, name := range names.Items {
		if c.spend(1 + len(name.Text)/64); v.Get(name.Text) == nil {
			return jsontree.Within(name.Text, errRequired)
		}
	}
	return nil
}

func (c *validation) dependencies(k, v *value) (err error) {
	for _, dependency := range k.Items {
		switch c.spend(1 + len(dependency.Key)/64); {
		case err != nil || v.Get(dependency.Key) == nil:
		case dependency.Kind == jsontree.Array:
			err = c.required(dependency, v)
		default:
			err = c.apply(dependency, v)
		}
	}
	return err
}

// unevaluated validates the children of v that were not marked since start.
func (c *validation) unevaluated(schema, v *value, start int) error {
	key := "unevaluatedItems"
	if v.Kind == jsontree.Object {
		key = "unevaluatedProperties"
	}
	rest := c.get(schema, key)
	if rest == nil || !c.spend(len(c.evaluated)-start) {
		return nil
	}
	done := map[*value]bool{}
	for _, child := range c.evaluated[start:] {
		done[child] = true
	}
	for i, child := range v.Items {
		if !done[child] {
			if err := c.child(rest, v, i); err != nil {
				return err
			}
		}
	}
	return nil
}
