package jsonschema

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// maxAddressBytes bounds the address in an $id, because each $ref below it is resolved against it.
const maxAddressBytes = 1000

// resource is a document, or a subschema with its own $id.
type resource struct {
	root    *value
	address *url.URL
	draft   int
	anchors map[string]*value
	dynamic []*value // the subschemas that a dynamic reference can reach, until they are checked
}

// loader finds the addresses in all documents. It then checks only the subschemas that the root can reach, as Confluent does.
type loader struct {
	*Schema
	resources   map[string]*resource // by address
	byName      map[string]*resource // by the name of the reference
	checked     map[*value]bool
	pending     []*value
	patternSize int
}

// draftOf returns the draft whose meta-schema has the address, or 0.
func draftOf(address string) int {
	_, rest, _ := strings.Cut(strings.TrimSuffix(address, "#"), "://json-schema.org/")
	return map[string]int{"draft-04/schema": 4, "draft-06/schema": 6, "draft-07/schema": 7, "draft/2019-09/schema": 2019, "draft/2020-12/schema": 2020}[rest]
}

func withoutFragment(address url.URL) string {
	address.Fragment, address.RawFragment = "", ""
	return address.String()
}

func (l *loader) addDocument(root *value, address *url.URL, draft int) *resource {
	r := newResource(root, address, draft)
	l.register(r)
	l.index(root, r)
	return r
}

func newResource(root *value, address *url.URL, draft int) *resource {
	return &resource{root: root, address: address, draft: cmp.Or(draftOf(root.Get("$schema").Str()), draft), anchors: map[string]*value{}}
}

func (l *loader) register(r *resource) {
	if key := withoutFragment(*r.address); l.resources[key] == nil {
		l.resources[key] = r
	}
}

// index records the owners and anchors of a schema and its subschemas.
func (l *loader) index(schema *value, r *resource) {
	if schema.Kind != jsontree.Object || l.owners[schema] != nil {
		return
	}
	id := schema.Get("$id")
	if r.draft == 4 {
		id = schema.Get("id")
	}
	path, fragment, _ := strings.Cut(id.Str(), "#")
	if path != "" && (r.draft >= 2019 || schema == r.root || schema.Get("$ref") == nil) {
		if address, err := r.address.Parse(path); err == nil && len(address.String()) <= maxAddressBytes {
			if schema != r.root {
				r = newResource(schema, address, r.draft)
			}
			r.address = address
			l.register(r)
		}
	}
	l.owners[schema] = r
	for _, anchor := range []string{fragment, schema.Get("$anchor").Str(), schema.Get("$dynamicAnchor").Str()} {
		if anchor != "" {
			r.anchors[anchor] = schema
		}
	}
	if schema.Get("$dynamicAnchor") != nil || schema.Get("$recursiveAnchor") != nil {
		r.dynamic = append(r.dynamic, schema)
	}
	for _, member := range schema.Items {
		f := r.keyword(member.Key).form
		if member.Key == "definitions" || member.Key == "$defs" {
			f = schemaMap
		}
		for _, sub := range f.subschemas(member) {
			l.index(sub, r)
		}
	}
}

func (l *loader) check(schema *value) error {
	if schema.Kind == jsontree.Bool || l.checked[schema] {
		return nil
	}
	if schema.Kind != jsontree.Object {
		return fmt.Errorf("a schema must be an object, true or false, not %v", schema)
	}
	l.checked[schema] = true
	l.weight += 2 + len(schema.Items) + len(schema.Get("required").All())
	r := l.owners[schema]
	for _, member := range r.members(schema) {
		if err := l.checkKeyword(member, r); err != nil {
			return jsontree.Within(member.Key, err)
		}
	}
	l.pending, r.dynamic = append(l.pending, r.dynamic...), nil
	return nil
}

func (l *loader) checkKeyword(member *value, r *resource) error {
	f := r.keyword(member.Key).form
	if f == "" {
		return nil
	}
	if !f.fits(member) {
		return fmt.Errorf("expected %s, found %v", f, member)
	}
	for i, sub := range f.subschemas(member) {
		err := l.check(sub)
		if err == nil && member.Key == "patternProperties" {
			err = l.addPattern(sub.Key)
		}
		if err != nil && sub != member {
			return jsontree.Within(cmp.Or(sub.Key, strconv.Itoa(i)), err)
		} else if err != nil {
			return err
		}
	}
	switch member.Key {
	case "$ref", "$dynamicRef", "$recursiveRef":
		target := l.resolve(member.Text, r)
		if target == nil {
			return fmt.Errorf("%v is neither in the schema nor in its references, and no address is opened: register it, and add a reference with this name", member)
		}
		l.targets[member], l.pending = target, append(l.pending, target)
	case "pattern":
		return l.addPattern(member.Text)
	case "anyOf", "oneOf":
		l.indexConstants(member)
	case "const":
		l.choices[member] = set{canonical(member): true}
	case "enum":
		l.choices[member] = set{}
		for _, choice := range member.Items {
			l.choices[member][canonical(choice)] = true
		}
	}
	return nil
}

// indexConstants lets a list of codes with titles cost as little as an enum. The alternatives must have been checked.
func (l *loader) indexConstants(combination *value) {
	const fewAlternatives = 8
	index := &constantIndex{byConstant: map[string][]*value{}}
	for _, alternative := range combination.Items {
		allowed := l.choices[cmp.Or(alternative.Get("const"), alternative.Get("enum"))]
		if allowed == nil {
			index.others = append(index.others, alternative)
		}
		for constant := range allowed {
			index.byConstant[constant] = append(index.byConstant[constant], alternative)
		}
	}
	if len(combination.Items)-len(index.others) > max(fewAlternatives, len(index.others)) {
		l.constants[combination] = index
	}
}

// resolve returns the subschema that a $ref in r names, or nil.
func (l *loader) resolve(ref string, r *resource) *value {
	path, fragment, _ := strings.Cut(ref, "#")
	if path != "" {
		address, err := r.address.Parse(path)
		if err != nil {
			return nil
		}
		if r = cmp.Or(l.resources[withoutFragment(*address)], l.byName[path]); r == nil && draftOf(path) != 0 {
			return &value{Kind: jsontree.Bool, Text: "true"} // the meta-schemas are not built in
		} else if r == nil {
			return nil
		}
	}
	if plain, err := url.PathUnescape(fragment); err == nil {
		fragment = plain
	}
	if fragment != "" && fragment[0] != '/' {
		return r.anchors[fragment]
	}
	target := l.follow(fragment, r)
	if name, ok := strings.CutPrefix(fragment, "/$defs/"); ok && target == nil { // Confluent accepts this mistake
		return l.follow("/definitions/"+name, r)
	}
	return target
}

// follow evaluates a JSON pointer (RFC 6901).
func (l *loader) follow(pointer string, r *resource) *value {
	at := r.root
	for _, token := range strings.Split(pointer, "/")[1:] {
		if i, err := strconv.Atoi(token); err == nil && at.Kind == jsontree.Array && i >= 0 && i < len(at.Items) {
			at = at.Items[i]
		} else if at = at.Get(strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")); at == nil {
			return nil
		}
		r = cmp.Or(l.owners[at], r)
	}
	l.index(at, r)
	return at
}
