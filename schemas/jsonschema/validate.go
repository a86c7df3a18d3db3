package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// References can apply a subschema exponentially often, so the steps for a value are limited. The limit depends only on
// the sizes of the value and the schema. It usually lets each subschema be applied to each part of the value.
const (
	freeSteps       = 100_000
	stepsPerByte    = 32
	maxStepsPerByte = 1000
	// maxStepsOfWeight limits the steps that a large schema adds for a large value. They take some seconds.
	maxStepsOfWeight = 100_000_000
	stepsPerPause    = 5000
	maxNesting       = 8 * jsontree.MaxDepth
)

func (s *Schema) stepLimit(bytes int) int {
	ofWeight := min(int64(bytes)*int64(min(s.weight, maxStepsPerByte)), maxStepsOfWeight)
	return freeSteps + 4*s.weight + stepsPerByte*bytes + int(ofWeight)
}

var (
	errTooCostly  = errors.New("checking the value takes too long: simplify the schema's combinations and patterns")
	errNotAllowed = errors.New("the schema allows no value here")
	errRequired   = errors.New("the property is required")
)

// violation is formatted only if it is shown, because combinations discard most. It does not quote the value, which may be secret.
type violation struct{ keyword *value }

func (v violation) Error() string {
	return fmt.Sprintf("the value violates %q: %v", v.keyword.Key, v.keyword)
}

func demand(ok bool, keyword *value) error {
	if ok {
		return nil
	}
	return violation{keyword}
}

type validation struct {
	*Schema
	stepsLeft int
	pause     func() bool // may be nil
	pauseAt   int         // a value of stepsLeft
	scope     []*resource // of the subschemas that are being applied, outermost first
	evaluated []*value    // the items and properties that these subschemas have accepted
}

func (s *Schema) parseValid(text []byte, pause func() bool) (*value, error) {
	v, err := jsontree.Parse(text)
	if err != nil {
		return nil, err
	}
	limit := s.stepLimit(len(text))
	c := validation{Schema: s, stepsLeft: limit, pause: pause, pauseAt: limit - stepsPerPause}
	err = c.apply(s.root, v)
	if c.stepsLeft < 0 { // "not" may have turned the failure into a success
		err = errTooCostly
	}
	return v, err
}

func (c *validation) spend(steps int) bool {
	c.stepsLeft -= steps
	if c.stepsLeft < c.pauseAt && c.pause != nil {
		c.pauseAt = c.stepsLeft - stepsPerPause
		if !c.pause() {
			c.stepsLeft = -1
		}
	}
	return c.stepsLeft >= 0
}

// apply validates v. A nil schema accepts everything.
func (c *validation) apply(schema, v *value) error {
	if len(c.scope) > maxNesting {
		c.stepsLeft = -1
	}
	switch {
	case !c.spend(1 + len(schema.All()) + len(v.Text)/64):
		return errTooCostly
	case schema.IsFalse():
		return errNotAllowed
	case !schema.Is(jsontree.Object):
		return nil
	}
	start := len(c.evaluated)
	c.scope = append(c.scope, c.owners[schema])
	err := c.applyKeywords(schema, v)
	if err == nil {
		err = c.unevaluated(schema, v, start)
	}
	if c.scope = c.scope[:len(c.scope)-1]; err != nil {
		c.evaluated = c.evaluated[:start]
	}
	return err
}

func (c *validation) applyKeywords(schema, v *value) error {
	r := c.scope[len(c.scope)-1]
	hasTyped := false
	for _, member := range r.members(schema) {
		var err error
		switch k := r.keyword(member.Key); {
		case k.form != "" && k.appliesTo == "":
			err = c.general(schema, member, v)
		case k.appliesTo == v.Kind.String():
			hasTyped, err = true, c.typed(schema, member, v)
		}
		if err != nil {
			return err
		}
	}
	if !hasTyped {
		return nil
	}
	if v.Kind == jsontree.Object {
		return c.properties(schema, v)
	}
	return c.items(schema, v)
}

// general applies a keyword that is for values of all types.
func (c *validation) general(schema, k, v *value) error {
	switch k.Key {
	case "$ref", "$dynamicRef", "$recursiveRef":
		return c.apply(c.target(k), v)
	case "type":
		c.spend(len(k.Items))
		return demand(slices.ContainsFunc(oneOrMany(k), func(t *value) bool { return t.Text == v.Kind.String() || t.Text == "integer" && isInteger(v) }), k)
	case "enum", "const":
		return demand(c.choices[k][c.canonical(v)], k)
	case "not":
		return demand(c.apply(k, v) != nil, k)
	case "if":
		if c.apply(k, v) == nil {
			return c.apply(schema.Get("then"), v)
		}
		return c.apply(schema.Get("else"), v)
	case "allOf", "anyOf", "oneOf":
		matches := 0
		for _, sub := range c.candidates(k, v) {
			if err := c.apply(sub, v); err == nil {
				matches++
			} else if k.Key == "allOf" || c.stepsLeft < 0 {
				return err
			}
		}
		return demand(k.Key == "allOf" || matches == 1 || k.Key == "anyOf" && matches > 1, k)
	}
	return nil
}

// candidates returns the subschemas of a combination, without those whose constants exclude v.
func (c *validation) candidates(k, v *value) []*value {
	index := c.constants[k]
	if index == nil {
		return k.Items
	}
	return slices.Concat(index.byConstant[c.canonical(v)], index.others)
}

func (c *validation) canonical(v *value) string {
	text := canonical(v)
	c.spend(len(text) / 4)
	return text
}

// target returns the subschema of a reference. That of a dynamic one is in the outermost resource with the same anchor.
func (c *validation) target(ref *value) *value {
	static := c.targets[ref]
	if ref.Key == "$ref" {
		return static
	}
	c.spend(len(c.scope) * (1 + len(ref.Text)/64))
	_, anchor, _ := strings.Cut(ref.Text, "#")
	for _, r := range c.scope {
		if ref.Key == "$recursiveRef" && static.Get("$recursiveAnchor").IsTrue() && r.root.Get("$recursiveAnchor").IsTrue() {
			return r.root
		}
		if outer := r.anchors[anchor]; outer != nil && static.Get("$dynamicAnchor").Str() == anchor && outer.Get("$dynamicAnchor").Str() == anchor {
			return outer
		}
	}
	return static
}

func compareNumbers(a, b *value) int {
	return jsontree.ParseDecimal(a.Text).Compare(jsontree.ParseDecimal(b.Text))
}

// isMultiple reports whether v is a multiple of factor, and returns the work that this took.
func isMultiple(v, factor *value) (ok bool, steps int) {
	a, _ := new(big.Rat).SetString(v.Text)
	b, _ := new(big.Rat).SetString(factor.Text)
	steps = 8 + (a.Num().BitLen()+a.Denom().BitLen()+b.Num().BitLen()+b.Denom().BitLen())/8
	return b.Sign() != 0 && a.Quo(a, b).IsInt(), steps
}

// withinLimit checks a count against a keyword that begins with min or max, if there is one.
func withinLimit(count int, k *value) error {
	if k == nil {
		return nil
	}
	limit, _ := strconv.ParseFloat(k.Text, 64)
	order := cmp.Compare(float64(count), limit)
	return demand(order == 0 || order > 0 == strings.HasPrefix(k.Key, "min"), k)
}

// typed applies a keyword that is for the type of v.
func (c *validation) typed(schema, k, v *value) error {
	switch k.Key {
	case "minimum":
		order := compareNumbers(v, k)
		return demand(order > 0 || order == 0 && !schema.Get("exclusiveMinimum").IsTrue(), k)
	case "maximum":
		order := compareNumbers(v, k)
		return demand(order < 0 || order == 0 && !schema.Get("exclusiveMaximum").IsTrue(), k)
	case "exclusiveMinimum":
		return demand(k.Kind == jsontree.Bool || compareNumbers(v, k) > 0, k)
	case "exclusiveMaximum":
		return demand(k.Kind == jsontree.Bool || compareNumbers(v, k) < 0, k)
	case "multipleOf":
		ok, steps := isMultiple(v, k)
		return demand(c.spend(steps) && ok, k)
	case "minLength", "maxLength":
		return withinLimit(utf8.RuneCountInString(v.Text), k)
	case "minItems", "maxItems", "minProperties", "maxProperties":
		return withinLimit(len(v.Items), k)
	case "pattern":
		return demand(c.matches(k.Text, v.Text), k)
	case "uniqueItems":
		return demand(k.IsFalse() || c.unique(v.Items), k)
	case "contains":
		return c.contains(schema, k, v)
	case "required":
		return c.required(k, v)
	case "dependencies", "dependentRequired", "dependentSchemas":
		return c.dependencies(k, v)
	}
	return nil
}

func (c *validation) matches(expression, text string) bool {
	found, finished := c.patterns[expression].find(text, c.spend)
	if !finished {
		c.stepsLeft = -1
	}
	return found
}
