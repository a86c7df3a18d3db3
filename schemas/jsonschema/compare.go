package jsonschema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas/diff"
	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// Compare returns why reader may refuse values that writer accepts. With lenient, writers are assumed to write only the
// properties that they name, and readers to ignore the others.
func Compare(reader, writer *Schema, forward, lenient bool) []diff.Difference {
	c := &comparison{Walk: diff.NewWalk(forward, "#/"), lenient: lenient}
	r, w := &shapes{reader, map[*value]*shape{}}, &shapes{writer, map[*value]*shape{}}
	c.shapes(r.shape(reader.root), w.shape(writer.root))
	return c.Differences()
}

// comparison has methods that take the reader's shape r and the writer's shape w. Below "not" the two schemas swap roles.
type comparison struct {
	*diff.Walk
	lenient bool
}

func (c *comparison) reads(r, w *shape) bool { return c.Try(func() { c.shapes(r, w) }) }

func (c *comparison) shapes(r, w *shape) {
	if r.kind == anything || w.kind == nothing {
		return
	}
	c.Pair(r, w, func() {
		switch {
		case r.isCombination() && w.isCombination():
			c.combinations(r, w)
		case r.kind == w.kind:
			c.sameKind(r, w)
		case (r.isSum() || len(r.parts) == 1) && slices.ContainsFunc(r.parts, func(part *shape) bool { return c.reads(part, w) }):
		case (!w.isSum() || len(w.parts) == 1) && slices.ContainsFunc(w.parts, func(part *shape) bool { return c.reads(r, part) }):
		case r.source.Get("connect.type").Str() == "bytes" && w.source.Get("connect.type").Str() == "bytes": // Kafka Connect has two forms of decimals
		default:
			c.typeChanged("TYPE_CHANGED", r, w)
		}
	})
}

func (c *comparison) typeChanged(kind string, r, w *shape) {
	c.Add(kind, "keep the old type, and add a property for the new one", "%s accepts %v, but %s allows %v", c.Reader, r, c.Writer, w)
}

// stricter records that a keyword of r refuses values that w accepts.
func (c *comparison) stricter(kind, key string, r, w *shape) {
	c.At(key, "", func() {
		c.Add(kind, "keep "+key+" as it is in the old schema", "%s has %v for %s, and %s has %v", c.Reader, r.get(key), key, c.Writer, w.get(key))
	})
}

func (c *comparison) sameKind(r, w *shape) {
	switch r.kind {
	case "object":
		c.objects(r, w)
	case "array":
		c.arrays(r, w)
	case "number":
		c.numbers(r, w)
	case "string":
		c.limit("maxLength", "MAX_LENGTH", r, w)
		c.limit("minLength", "MIN_LENGTH", r, w)
		if read, written := r.get("pattern"), w.get("pattern"); read != nil && written == nil {
			c.stricter("PATTERN_ADDED", "pattern", r, w)
		} else if read != nil && read.Text != written.Text {
			c.stricter("PATTERN_CHANGED", "pattern", r, w)
		}
	case "enum", "const":
		switch read, written := r.of.choices[r.get(r.kind)], w.of.choices[w.get(w.kind)]; {
		case c.includes(read, written):
		case c.includes(written, read):
			c.stricter("ENUM_ARRAY_NARROWED", r.kind, r, w)
		default:
			c.stricter("ENUM_ARRAY_CHANGED", r.kind, r, w)
		}
	case "not":
		if !c.reads(w.of.shape(w.get("not")), r.of.shape(r.get("not"))) {
			c.stricter("NOT_TYPE_EXTENDED", "not", r, w)
		}
	}
}

func (c *comparison) includes(whole, part set) bool {
	all := true
	for element := range part { // each counts, so that the work does not depend on the order of the map
		all = c.SpendOn(element) && all && whole[element]
	}
	return all
}

// limit compares an upper or lower bound. name is the keyword in the kinds of differences.
func (c *comparison) limit(key, name string, r, w *shape) {
	read, written := r.bound(key), w.bound(key)
	switch upper := strings.Contains(name, "MAX"); {
	case !read.Is(jsontree.Number):
	case !written.Is(jsontree.Number):
		c.stricter(name+"_ADDED", key, r, w)
	case upper && compareNumbers(read, written) < 0:
		c.stricter(name+"_DECREASED", key, r, w)
	case !upper && compareNumbers(read, written) > 0:
		c.stricter(name+"_INCREASED", key, r, w)
	}
}

func (s *shape) bound(key string) *value {
	if key == "minContains" && s.get(key) == nil && s.get("contains") != nil && s.of.owners[s.source].draft >= 2019 {
		return &value{Kind: jsontree.Number, Text: "1"}
	}
	return s.get(key)
}

func (c *comparison) numbers(r, w *shape) {
	c.limit("maximum", "MAXIMUM", r, w)
	c.limit("minimum", "MINIMUM", r, w)
	c.limit("exclusiveMaximum", "EXCLUSIVE_MAXIMUM", r, w)
	c.limit("exclusiveMinimum", "EXCLUSIVE_MINIMUM", r, w)
	divides := func(factor, v *value) bool {
		ok, steps := isMultiple(v, factor)
		return c.Spend(steps) && ok
	}
	switch read, written := r.get("multipleOf"), w.get("multipleOf"); {
	case read == nil:
	case written == nil:
		c.stricter("MULTIPLE_OF_ADDED", "multipleOf", r, w)
	case compareNumbers(read, written) == 0 || divides(read, written):
	case divides(written, read):
		c.stricter("MULTIPLE_OF_EXPANDED", "multipleOf", r, w)
	default:
		c.stricter("MULTIPLE_OF_CHANGED", "multipleOf", r, w)
	}
	if r.integer && !w.integer {
		c.typeChanged("TYPE_NARROWED", r, w)
	}
}

// combinations demands that each part of the shorter list has its own compatible part in the other list.
func (c *comparison) combinations(r, w *shape) {
	oneRead, oneWritten := len(r.parts) == 1, len(w.parts) == 1
	widens := r.kind == "anyOf" || oneWritten && (oneRead || r.isSum()) || oneRead && !w.isSum()
	switch {
	case r.kind != w.kind && !widens:
		c.typeChanged("COMBINED_TYPE_CHANGED", r, w)
		return
	case !r.isSum() && len(r.parts) > len(w.parts):
		c.Add("PRODUCT_TYPE_EXTENDED", "keep the constraints of the old schema", "%s has more constraints than %s", c.Reader, c.Writer)
	case w.isSum() && len(r.parts) < len(w.parts):
		c.Add("SUM_TYPE_NARROWED", "keep the alternatives of the old schema", "%s has fewer alternatives than %s", c.Reader, c.Writer)
	}
	partners := map[int]int{}
	var unmatched []int
	for i := range w.parts {
		if !c.assign(r, w, i, partners, map[int]bool{}) {
			unmatched = append(unmatched, i)
		}
	}
	if len(partners) == min(len(r.parts), len(w.parts)) {
		return
	}
	first := w.parts[unmatched[0]]
	c.Add("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "change each subschema only in compatible ways", "no subschema in %s reads %v in %s", c.Reader, first, c.Writer)
	for j, part := range r.parts { // the details name the property
		if _, taken := partners[j]; c.Reporting() && !taken && part.kind == first.kind {
			c.At(w.kind+"/"+strconv.Itoa(unmatched[0]), "", func() { c.shapes(part, first) })
			return
		}
	}
}

// assign finds a part of r for part i of w, and moves earlier parts if it must (an augmenting path of a bipartite matching).
// partners maps the parts of r to those of w. The search begins at i, so an unchanged order takes linear time.
func (c *comparison) assign(r, w *shape, i int, partners map[int]int, visited map[int]bool) bool {
	for n := 0; n < len(r.parts) && c.Spend(1); n++ {
		j := (i + n) % len(r.parts)
		if visited[j] || !c.reads(r.parts[j], w.parts[i]) {
			continue
		}
		visited[j] = true
		if earlier, taken := partners[j]; !taken || c.assign(r, w, earlier, partners, visited) {
			partners[j] = i
			return true
		}
	}
	return false
}
