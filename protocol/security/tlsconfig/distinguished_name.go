package tlsconfig

import (
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// nameKeywords has the attributes that RFC 2253 abbreviates.
var nameKeywords = map[string]string{"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC"}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. encoding/asn1 recognizes a set by the suffix SET of
// the type's name.
type attributeSET []attribute

// distinguishedName returns the text of a DER-encoded name as Java's X500Principal.getName does. ACLs and
// super.users contain these texts.
func distinguishedName(der []byte) (string, error) {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return "", err
	}
	var b strings.Builder
	for i := len(names) - 1; i >= 0; i-- { // the text has the parts of the name in reverse order
		for j, a := range names[i] {
			if j > 0 {
				b.WriteByte('+')
			}
			a.write(&b)
		}
		if i > 0 {
			b.WriteByte(',')
		}
	}
	return b.String(), nil
}

func (a attribute) write(b *strings.Builder) {
	keyword := nameKeywords[a.Type.String()]
	text, isText := a.text()
	if keyword == "" || !isText {
		b.WriteString(a.Type.String())
		b.WriteString("=#")
		b.WriteString(hex.EncodeToString(a.Value.FullBytes))
		return
	}
	b.WriteString(keyword)
	b.WriteByte('=')
	lead := len(text) - len(strings.TrimLeft(text, " \r"))
	trail := len(strings.TrimRight(text, " \r"))
	for i, c := range []byte(text) {
		if i < lead || i >= trail || strings.IndexByte(",=+<>#;\"\\", c) >= 0 {
			b.WriteByte('\\')
		}
		if c == 0 {
			b.WriteString("\\00")
			continue
		}
		b.WriteByte(c)
	}
}

// text returns the value, and false if it is not a string. Java reads each type of string as UTF-8.
func (a attribute) text() (string, bool) {
	switch a.Value.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagT61String, asn1.TagBMPString:
		return strings.ToValidUTF8(string(a.Value.Bytes), "\uFFFD"), true
	}
	return "", false
}

// canonicalName returns a text that is the same for names that Java considers equal (RFC 5280, 7.1). The text of a
// name begins with the text of each name above it in the directory.
func canonicalName(der []byte) string {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return hex.EncodeToString(der)
	}
	var b strings.Builder
	for _, name := range names {
		var parts []string
		for _, a := range name {
			value := hex.EncodeToString(a.Value.FullBytes)
			if a.Value.Tag == asn1.TagPrintableString || a.Value.Tag == asn1.TagUTF8String {
				value = strconv.Quote(strings.ToLower(strings.Join(strings.Fields(string(a.Value.Bytes)), " ")))
			}
			parts = append(parts, a.Type.String()+"="+value)
		}
		slices.Sort(parts)
		b.WriteString(strings.Join(parts, "+") + ",")
	}
	return b.String()
}
