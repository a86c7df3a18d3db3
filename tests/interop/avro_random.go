package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// avroDraw draws one type. The two variants of a seed make most choices alike, so that many pairs are nearly compatible.
type avroDraw struct {
	shared, own *rand.Rand
	depth       int
	enclosing   string // the name of the record around the type, in quotes
}

func randomAvro(seed, variant uint64) string {
	return avroDraw{rand.New(rand.NewPCG(seed, 2)), rand.New(rand.NewPCG(seed, variant)), 0, `"long"`}.record()
}

func (d avroDraw) pick(choices ...string) string {
	if i := d.shared.IntN(len(choices)); d.own.IntN(16) > 0 {
		return choices[i]
	}
	return choices[d.own.IntN(len(choices))]
}

// child has its own source, so that a change inside it leaves its siblings alike.
func (d avroDraw) child() avroDraw {
	d.shared, d.depth = rand.New(rand.NewPCG(d.shared.Uint64(), 0)), d.depth+1
	return d
}

func joinGiven(parts ...string) string {
	return strings.Join(strings.FieldsFunc(strings.Join(parts, "\n"), func(c rune) bool { return c == '\n' }), ", ")
}

// object adds properties. Java refuses one with an integer of more than 64 bits, which gregor accepts.
func (d avroDraw) object(members ...string) string {
	members = append(members, d.pick("", "", `"doc":"\u00e9\n\u001f\/<"`, `"doc":""`), d.pick("", "", `"z":{"b":[1.50,1e7,-0,1e-4],"a":null}`), d.pick("", `"a":9223372036854775807`))
	d.own.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return "{" + joinGiven(members...) + "}"
}

func (d avroDraw) name() (quoted, members string) {
	id := d.shared.Uint32()
	quoted = fmt.Sprintf(d.pick(`"A%d"`, `"A%d"`, `"x.y.A%d"`, `"B%d"`), id)
	aliases := fmt.Sprintf(`"aliases":["B%d","x.y.A%[1]d"]`, id) // not ".A": Java prints it as "A", which is another alias
	return quoted, joinGiven(`"name":`+quoted, d.pick("", "", `"namespace":"x.y"`, `"namespace":"z"`, `"namespace":""`), d.pick("", aliases))
}

func (d avroDraw) record() string {
	var name string
	d.enclosing, name = d.name()
	var fields []string
	for i := range 3 {
		f := d.child()
		typ, value := f.child().anyType()
		if f.own.IntN(40) == 0 {
			value = f.pick("null", "1.5", "3000000000", `"1"`, "[1]")
		}
		if value != "" {
			value = `"default":` + value
		}
		field := f.object(fmt.Sprintf(f.pick(`"name":"f%d"`, `"name":"g%d"`), i), `"type":`+typ, f.pick("", value),
			f.pick("", fmt.Sprintf(`"aliases":["old","h%d"]`, i), fmt.Sprintf(f.pick(`"aliases":["f%d"]`, `"aliases":["e%d"]`), i)), f.pick("", `"order":"ascending"`, `"order":"IGNORE"`))
		fields = append(fields, f.pick(field, field, ""))
	}
	return d.object(d.pick(`"type":"record"`, `"type":"record"`, `"type":"error"`), name, `"fields":[`+joinGiven(fields...)+`]`)
}

// anyType returns a type, and a default value for it or "".
func (d avroDraw) anyType() (typ, value string) {
	typ, value = d.child().plainType()
	other, _ := d.child().plainType()
	return d.pick(typ, typ, typ, `["null",`+typ+`]`, `[`+typ+`,"null"]`, `[`+typ+`,`+other+`]`), value
}

func (d avroDraw) plainType() (typ, value string) {
	_, name := d.name()
	switch kind := d.pick("number", "number", "text", "enum", "fixed", "array", "map", "record", "enclosing"); {
	case kind == "text":
		return d.pick(`"string"`, `"bytes"`, `{"type":"string"}`, d.object(`"type":"bytes"`, `"logicalType":"decimal"`, `"precision":4`)), `"\u00ff"`
	case kind == "enum":
		return d.object(`"type":"enum"`, name, `"symbols":`+d.pick(`["A"]`, `["B","A"]`, `["A","C"]`), d.pick("", `"default":"A"`)), `"A"`
	case kind == "fixed":
		return d.object(`"type":"fixed"`, name, `"size":`+d.pick("1", "2")), `"a"`
	case kind == "enclosing":
		return d.enclosing, ""
	case kind == "number" || d.depth > 8:
		return d.pick(`"int"`, `"long"`, `"float"`, `"double"`, d.object(`"type":"int"`, `"logicalType":"date"`)), "7"
	case kind == "array":
		typ, value = d.child().anyType()
		return d.object(`"type":"array"`, `"items":`+typ), "[" + value + "]"
	case kind == "map":
		typ, _ = d.child().anyType()
		return d.object(`"type":"map"`, `"values":`+typ), "{}"
	}
	return d.record(), ""
}
