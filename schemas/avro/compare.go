package avro

import (
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/schemas/diff"
	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// Compare returns why reader cannot read the data of writer, by the specification's rules of schema resolution.
func Compare(reader, writer *Schema, forward bool) []diff.Difference {
	c := comparison{diff.NewWalk(forward, "/")}
	c.types(reader.root, writer.root)
	return c.Differences()
}

type comparison struct{ *diff.Walk }

func isPromotion(reader, writer string) bool {
	numbers := []string{"int", "long", "float", "double"}
	if from := slices.Index(numbers, writer); from >= 0 {
		return slices.Index(numbers, reader) > from
	}
	return reader == "bytes" && writer == "string" || reader == "string" && writer == "bytes"
}

func (c comparison) types(r, w *node) {
	switch {
	case !c.Spend(1):
	case w.kind == "union":
		for i, branch := range w.branches {
			c.At(strconv.Itoa(i), "", func() { c.types(r, branch) })
		}
	case r.kind == "union":
		reads := func(branch *node) bool { return c.sameName(branch, w) && c.Try(func() { c.types(branch, w) }) }
		if !slices.ContainsFunc(r.branches, reads) {
			c.missingBranch(r, w)
		}
	case r.kind != w.kind:
		if !isPromotion(r.kind, w.kind) {
			c.Add("TYPE_MISMATCH", "keep the old type, and add a field for the new one", "%v in %s cannot read %v in %s", r, c.Reader, w, c.Writer)
		}
	case r.element != nil:
		c.At(r.elementKey(), "", func() { c.types(r.element, w.element) })
	case r.name != "":
		c.Pair(r, w, func() { c.named(r, w) })
	}
}

func (c comparison) missingBranch(r, w *node) {
	fix := c.Either("keep this type in the union", "put this type in a new field")
	i, changed := r.positions[w.String()]
	if changed {
		fix = "fix the other differences of this type"
	}
	c.Add("MISSING_UNION_BRANCH", fix, "no type of the union in %s reads %v in %s", c.Reader, w, c.Writer)
	if changed && c.Reporting() {
		c.At(strconv.Itoa(i), "", func() { c.types(r.branches[i], w) })
	}
}

// sameName ignores the namespace, except in aliases.
func (c comparison) sameName(r, w *node) bool {
	return c.Spend(1+len(r.aliases)) && (r.name.short() == w.name.short() || slices.Contains(r.aliases, w.name))
}

func (c comparison) named(r, w *node) {
	if !c.sameName(r, w) {
		c.At("name", "", func() {
			c.Add("NAME_MISMATCH", c.Either(`add the old name to "aliases"`, "keep the old name"), "the type is named %v in %s and %v in %s", r, c.Reader, w, c.Writer)
		})
	}
	if r.size != w.size {
		c.At("size", "", func() {
			c.Add("FIXED_SIZE_MISMATCH", "keep the old size", "%v has %d bytes in %s and %d in %s", r, r.size, c.Reader, w.size, c.Writer)
		})
	}
	if r.kind == "enum" && !r.source.Get("default").Is(jsontree.String) {
		c.At("symbols", "", func() { c.symbols(r, w) })
	}
	for i, f := range r.fields {
		c.At("fields/"+strconv.Itoa(i), f.name, func() { c.field(f, w) })
	}
}

func (c comparison) symbols(r, w *node) {
	var missing []string
	for _, symbol := range w.symbols {
		c.SpendOn(symbol)
		if _, ok := r.positions[symbol]; !ok {
			missing = append(missing, symbol)
		}
	}
	if missing != nil {
		c.Add("MISSING_ENUM_SYMBOLS", c.Either(`keep the symbols, or give the enum a "default"`, `first register a version that gives the enum a "default"`),
			"the enum %v is missing the symbols %v in %s", r, missing, c.Reader)
	}
}

func (c comparison) field(f *field, w *node) {
	for _, alias := range f.aliases {
		c.SpendOn(alias)
	}
	var written *field
	for _, name := range append([]string{f.name}, f.aliases...) {
		if i, ok := w.positions[name]; ok && written == nil {
			written = w.fields[i]
		} else if ok { // Java also refuses an alias that repeats the field's name
			c.Add("NAME_MISMATCH", "remove the alias or one of the fields", "the field matches both %s and %s in %s", written.name, name, c.Writer)
		}
	}
	if written != nil {
		c.At("type", "", func() { c.types(f.typ, written.typ) })
	} else if f.defaultValue == nil {
		c.Add("READER_FIELD_MISSING_DEFAULT_VALUE", c.Either(`give the field a "default"`, `keep the field, or first register a version that gives it a "default"`),
			"the field has no default value in %s and is missing in %s", c.Reader, c.Writer)
	}
}
