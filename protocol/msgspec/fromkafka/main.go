// Command fromkafka converts Apache Kafka's message definitions into descriptions for package msgspec.
// It leaves out their documentation. The definitions are JSON files, such as those in
// clients/src/main/resources/common/message. This command wrote protocol/frame/messages.txt:
//
//	go run ./protocol/msgspec/fromkafka $KAFKA/clients/src/main/resources/common/message/*{Request,Response}.json
//
// The descriptions of records were also converted with fromkafka. Their comments were then added by
// hand.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"sort"
	"strings"

	"github.com/gregorbroker/gregor/protocol/msgspec"
)

// definition is the part of a JSON file that determines the encoding.
type definition struct {
	ApiKey           *int16  `json:"apiKey"`
	Type             string  `json:"type"`
	Name             string  `json:"name"`
	ValidVersions    string  `json:"validVersions"`
	FlexibleVersions string  `json:"flexibleVersions"`
	Fields           []field `json:"fields"`
	CommonStructs    []field `json:"commonStructs"`
}

type field struct {
	Name             string  `json:"name"`
	Type             string  `json:"type"`
	Versions         string  `json:"versions"`
	NullableVersions string  `json:"nullableVersions"`
	TaggedVersions   string  `json:"taggedVersions"`
	Tag              *int    `json:"tag"`
	Default          any     `json:"default"`
	Fields           []field `json:"fields"`
}

func main() {
	var defs []definition
	for _, name := range os.Args[1:] {
		d, err := read(name)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
			os.Exit(1)
		}
		if d.ValidVersions != "none" {
			defs = append(defs, d)
		}
	}
	sort.SliceStable(defs, func(i, j int) bool { return defs[i].key() < defs[j].key() })
	for i := range defs {
		fmt.Print(defs[i].text())
	}
}

var comment = regexp.MustCompile(`(?m)^\s*//.*$`)

func read(name string) (d definition, err error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal(comment.ReplaceAll(b, nil), &d)
}

func (d *definition) key() int16 {
	if d.ApiKey == nil {
		return -1
	}
	return *d.ApiKey
}

func (d *definition) text() string {
	var b strings.Builder
	kind := strings.TrimPrefix(d.Type, "coordinator-")
	flexible := d.FlexibleVersions
	if flexible == "" {
		flexible = "none"
	}
	fmt.Fprintf(&b, "%s %d %s %s flexible %s\n", kind, d.key(), d.Name, d.ValidVersions, flexible)
	valid, err := msgspec.ParseRange(d.ValidVersions)
	if err != nil {
		panic(err)
	}
	d.fields(&b, d.Fields, 1, valid)
	return b.String()
}

func (d *definition) fields(b *strings.Builder, fields []field, level int, within msgspec.Range) {
	for _, f := range fields {
		if f.Versions == "" {
			f.Versions = f.TaggedVersions
		}
		versions := f.versions(f.Versions, within)
		if versions.Empty() {
			continue // all versions that had this field were removed
		}
		b.WriteString(strings.Repeat("  ", level))
		base, children := d.baseType(f)
		fmt.Fprintf(b, "%s %s%s\n", f.Name, base, f.attributes(versions, within))
		d.fields(b, children, level+1, versions)
	}
}

func (f *field) versions(s string, within msgspec.Range) msgspec.Range {
	if s == "" {
		return msgspec.None
	}
	r, err := msgspec.ParseRange(s)
	if err != nil {
		panic(err)
	}
	return r.Intersect(within)
}

// baseType returns the type in the notation of package msgspec. If the type is a struct, baseType also
// returns its fields.
func (d *definition) baseType(f field) (string, []field) {
	array, base := "", f.Type
	if rest, ok := strings.CutPrefix(base, "[]"); ok {
		array, base = "[]", rest
	}
	if base[0] < 'A' || base[0] > 'Z' {
		return array + base, nil
	}
	children := f.Fields
	for _, c := range d.CommonStructs {
		if c.Name == base {
			children = c.Fields
		}
	}
	return array + "struct:" + base, children
}

func (f *field) attributes(versions, within msgspec.Range) string {
	s := ""
	null := f.versions(f.NullableVersions, versions)
	switch {
	case null == versions:
		s += "?"
	case !null.Empty():
		s += " null=" + null.String()
	}
	if versions != within {
		s += " " + versions.String()
	}
	if tagged := f.versions(f.TaggedVersions, versions); !tagged.Empty() && f.Tag != nil {
		s += fmt.Sprintf(" tag=%d", *f.Tag)
		if tagged != versions {
			s += "@" + tagged.String()
		}
	}
	// The text "null" means that the default is null. A JSON null means that the definition has no
	// default. The default is then the zero value of the type.
	if v := fmt.Sprint(f.Default); f.Default != nil && v != "" && v != "0" && v != "false" {
		s += " default=" + v
	}
	return s
}
