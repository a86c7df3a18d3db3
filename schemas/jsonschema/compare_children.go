package jsonschema

import (
	"cmp"
	"strconv"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// contentModel says what an object or array allows besides the children that it names: everything if open is set,
// otherwise the values of partial, and nothing if that is nil.
type contentModel struct {
	open    bool
	partial *shape
}

func (s *shape) contentModel(additional, unevaluated *value) contentModel {
	if additional == nil || additional.IsTrue() {
		if additional = unevaluated; additional == nil || s.of.shape(additional).kind == anything {
			return contentModel{open: true}
		}
	}
	if additional.IsFalse() {
		return contentModel{}
	}
	return contentModel{partial: s.of.shape(additional)}
}

// modelFor returns what an object allows for a property that it does not name.
func (c *comparison) modelFor(s *shape, name string) contentModel {
	model := s.contentModel(s.get("additionalProperties"), s.get("unevaluatedProperties"))
	for _, sub := range s.get("patternProperties").All() {
		model.open = false // Confluent calls no object with patterns open
		found, finished := s.of.patterns[sub.Key].find(name, c.Spend)
		if !finished {
			c.Abandon()
			break
		}
		if found {
			return contentModel{partial: s.of.shape(sub)}
		}
	}
	return model
}

func (c *comparison) names(list *value) set {
	names := set{}
	for _, name := range list.All() {
		c.SpendOn(name.Text)
		names[name.Text] = true
	}
	return names
}

func (c *comparison) objects(r, w *shape) {
	read, written := r.get("properties"), w.get("properties")
	required, alwaysWritten := c.names(r.get("required")), c.names(w.get("required"))
	for _, property := range read.All() {
		name := property.Key
		if written.Get(name) != nil && required[name] && !alwaysWritten[name] && property.Get("default") == nil {
			c.At("required/"+name, name, func() { c.onlyReaderRequires("REQUIRED_ATTRIBUTE_ADDED") })
		}
		c.At("properties/"+name, name, func() {
			if same := written.Get(name); same != nil {
				c.shapes(r.of.shape(property), w.of.shape(same))
			} else {
				c.unwrittenProperty(r.of.shape(property), c.modelFor(w, name), required[name], property.Get("default") != nil)
			}
		})
	}
	for _, property := range written.All() {
		if name := property.Key; read.Get(name) == nil {
			c.At("properties/"+name, name, func() { c.unreadChild("PROPERTY", c.modelFor(r, name), w.of.shape(property), c.lenient) })
		}
	}
	for _, key := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		for _, dependency := range r.get(key).All() {
			c.At("dependencies/"+dependency.Key, dependency.Key, func() { c.dependency(dependency, r, w) })
		}
	}
	c.others("ADDITIONAL_PROPERTIES", r.get("additionalProperties"), w.get("additionalProperties"), r, w)
	c.others("UNEVALUATED_PROPERTIES", r.get("unevaluatedProperties"), w.get("unevaluatedProperties"), r, w)
	c.limit("maxProperties", "MAX_PROPERTIES", r, w)
	c.limit("minProperties", "MIN_PROPERTIES", r, w)
}

func (c *comparison) onlyReaderRequires(kind string) {
	c.Add(kind, c.Either(`make it optional, or give it a "default"`, "keep it as a required property"), "%s requires the property, and %s does not", c.Reader, c.Writer)
}

// unwrittenProperty checks a property that only the reader names.
func (c *comparison) unwrittenProperty(r *shape, writer contentModel, required, hasDefault bool) {
	if writer.partial != nil {
		c.covered("PROPERTY_ADDED", r, writer.partial, c.lenient)
	}
	switch needed := required && !hasDefault; {
	case needed && !writer.open:
		c.onlyReaderRequires("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL")
	case !writer.open || r.kind == anything:
	case needed:
		c.onlyReaderRequires("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL")
	case !c.lenient:
		kind := "OPTIONAL_PROPERTY"
		if required {
			kind = "REQUIRED_PROPERTY_WITH_DEFAULT"
		}
		c.Add(kind+"_ADDED_TO_OPEN_CONTENT_MODEL", `set the subject's compatibilityPolicy to LENIENT, or use "additionalProperties": false in all versions`,
			"%s has an open content model, which allows any value for this property, and %s accepts only %v", c.Writer, c.Reader, r)
	}
}

// unreadChild checks a property or an item that only the writer names.
func (c *comparison) unreadChild(what string, reader contentModel, w *shape, lenient bool) {
	if reader.partial != nil {
		c.covered(what+"_REMOVED", reader.partial, w, lenient)
	} else if !reader.open && w.kind != nothing && !lenient {
		c.Add(what+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", c.Either("keep it in the new schema", "leave it out of the new schema"),
			"%s has it, and the closed content model of %s does not allow it", c.Writer, c.Reader)
	}
}

// covered compares a child that one schema names with what the other schema allows for unnamed children.
func (c *comparison) covered(change string, r, w *shape, lenient bool) {
	if c.shapes(r, w); !lenient && !c.reads(r, w) {
		c.Add(change+"_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "give it the type of the additional properties or items",
			"only one schema names it, and the other has another type for unnamed properties or items")
	}
}

// others compares the schemas for unnamed children.
func (c *comparison) others(name string, read, written *value, r, w *shape) {
	switch {
	case read == nil || read.IsTrue() || written.IsFalse():
	case read.Is(jsontree.Object) && written.Is(jsontree.Object):
		c.At(read.Key, "", func() { c.shapes(r.of.shape(read), w.of.shape(written)) })
	case c.lenient && r.kind == "object":
	case read.IsFalse():
		c.stricter(name+"_REMOVED", read.Key, r, w)
	default:
		c.stricter(name+"_NARROWED", read.Key, r, w)
	}
}

func (c *comparison) dependency(read *value, r, w *shape) {
	kind, key, isList := "DEPENDENCY_SCHEMA", "dependentSchemas", read.Is(jsontree.Array)
	if isList {
		kind, key = "DEPENDENCY_ARRAY", "dependentRequired"
	}
	written := cmp.Or(w.get(key).Get(read.Key), w.get("dependencies").Get(read.Key))
	if own := w.get("dependencies").Get(read.Key); own != nil && r.get("dependencies").Get(read.Key) == read {
		written = own
	}
	switch {
	case written == nil || written.Is(jsontree.Array) != isList:
		kind += "_ADDED"
	case !isList:
		c.shapes(r.of.shape(read), w.of.shape(written))
		return
	case c.includes(c.names(written), c.names(read)):
		return
	case c.includes(c.names(read), c.names(written)):
		kind += "_EXTENDED"
	default:
		kind += "_CHANGED"
	}
	c.Add(kind, "keep the dependencies of the old schema", "the property depends on %v in %s and on %v in %s", read, c.Reader, written, c.Writer)
}

// items returns the schema of all items of a list, or else those of a tuple's first items and of its other items.
func (s *shape) items() (all *value, first []*value, others *value) {
	first, others = s.of.tuple(s.source)
	if len(first) > 0 || others.Is(jsontree.Bool) && s.of.owners[s.source].draft >= 2019 || s.get("items").Is(jsontree.Array) {
		return nil, first, others
	}
	return others, nil, s.get("additionalItems")
}

func (c *comparison) arrays(r, w *shape) {
	allRead, read, othersRead := r.items()
	allWritten, written, othersWritten := w.items()
	if allRead != nil && allWritten == nil {
		c.stricter("SCHEMA_ADDED", "items", r, w)
	} else if allRead != nil {
		c.At("items", "", func() { c.shapes(r.of.shape(allRead), w.of.shape(allWritten)) })
	}
	reader, writer := r.contentModel(othersRead, r.get("unevaluatedItems")), w.contentModel(othersWritten, w.get("unevaluatedItems"))
	for i := range max(len(read), len(written)) {
		c.At("items/"+strconv.Itoa(i), strconv.Itoa(i), func() {
			switch {
			case i >= len(read):
				c.unreadChild("ITEM", reader, w.of.shape(written[i]), false)
			case i < len(written):
				c.shapes(r.of.shape(read[i]), w.of.shape(written[i]))
			case writer.partial != nil:
				c.covered("ITEM_ADDED", r.of.shape(read[i]), writer.partial, false)
			case writer.open && r.of.shape(read[i]).kind != anything:
				c.Add("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "keep the items of the old schema", "%s allows any value for this item, and %s does not", c.Writer, c.Reader)
			}
		})
	}
	c.others("ADDITIONAL_ITEMS", othersRead, othersWritten, r, w)
	c.others("UNEVALUATED_ITEMS", r.get("unevaluatedItems"), w.get("unevaluatedItems"), r, w)
	c.limit("maxItems", "MAX_ITEMS", r, w)
	c.limit("minItems", "MIN_ITEMS", r, w)
	c.limit("maxContains", "MAX_CONTAINS", r, w)
	c.limit("minContains", "MIN_CONTAINS", r, w)
	if r.get("uniqueItems").IsTrue() && !w.get("uniqueItems").IsTrue() {
		c.stricter("UNIQUE_ITEMS_ADDED", "uniqueItems", r, w)
	}
}
