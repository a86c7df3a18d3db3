package consume

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/human"
)

const templateHelp = `%t topic, %p partition, %o offset, %d timestamp, %k key, %v value, %K and %V their lengths, %h headers`

// kcatVerbs translates the verbs of kcat that kgo lacks. kgo's own %T, the length of the topic, is of use only with a modifier.
var kcatVerbs = map[byte]string{'s': "%v", 'S': "%V", 'T': "%d"}

// templatePart appends a part of a line.
type templatePart func(line []byte, r *kgo.Record) []byte

// ownVerbs are the verbs of kcat, without a modifier, that kgo cannot print. Scripts find tombstones by the length -1.
var ownVerbs = map[byte]templatePart{
	'h': func(line []byte, r *kgo.Record) []byte { return appendHeaders(line, r.Headers) },
	'S': func(line []byte, r *kgo.Record) []byte { return strconv.AppendInt(line, valueLength(r), 10) },
	'R': func(line []byte, r *kgo.Record) []byte {
		return binary.BigEndian.AppendUint32(line, uint32(valueLength(r)))
	},
}

func valueLength(r *kgo.Record) int64 {
	if r.Value == nil {
		return -1
	}
	return int64(len(r.Value))
}

// quoteEscapes removes the backslash before a quote, which kcat accepts and kgo does not.
var quoteEscapes = strings.NewReplacer(`\\`, `\\`, `\"`, `"`, `\'`, `'`)

// template is the value of --format.
type template []templatePart

func parseTemplate(text string) (t template, _ error) {
	parts := []string{""}
	var between []templatePart
	for text != "" {
		literal, rest, hasVerb := strings.Cut(text, "%")
		parts[len(parts)-1] += quoteEscapes.Replace(literal)
		if !hasVerb {
			break
		}
		if rest == "" {
			return nil, fmt.Errorf("it ends with %%; write %%%% for that sign")
		}
		verb, modifier := rest[0], ""
		if !strings.ContainsRune("%{}", rune(verb)) {
			modifier = leadingBraces(rest[1:])
		}
		text = rest[1+len(modifier):]
		switch {
		case ownVerbs[verb] != nil && modifier == "":
			between = append(between, ownVerbs[verb])
			parts = append(parts, "")
		case kcatVerbs[verb] != "" && (modifier == "" || verb == 's' || verb == 'S'):
			parts[len(parts)-1] += kcatVerbs[verb] + modifier
		case strings.ContainsRune("tTpodkKvVhHi%{}", rune(verb)):
			parts[len(parts)-1] += "%" + string(verb) + modifier
		default:
			return nil, fmt.Errorf("%q is no verb; write %s", "%"+string([]rune(rest)[0]), templateHelp)
		}
	}
	for i, part := range parts {
		formatter, err := kgo.NewRecordFormatter(part)
		if err != nil {
			return nil, err
		}
		t = append(t, formatter.AppendRecord)
		if i < len(between) {
			t = append(t, between[i])
		}
	}
	return t, nil
}

// leadingBraces returns the modifier with which a text begins, or "".
func leadingBraces(text string) string {
	if !strings.HasPrefix(text, "{") {
		return ""
	}
	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '%':
			i++
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return text[:i+1]
			}
		}
	}
	return text // kgo reports the missing brace
}

func (t template) lineFormat(isTerminal bool) lineFormat {
	var converted kgo.Record
	return func(line []byte, r *record.Record) []byte {
		r.ToClient(&converted)
		start := len(line)
		for _, part := range t {
			line = part(line, &converted)
		}
		if isTerminal {
			line = append(line[:start], escapeForTerminal(string(line[start:]))...)
		}
		return line
	}
}

// appendHeaders writes name=value with commas between, as kcat does.
func appendHeaders(line []byte, headers []kgo.RecordHeader) []byte {
	for i, h := range headers {
		if i > 0 {
			line = append(line, ',')
		}
		line = append(append(line, h.Key...), '=')
		if h.Value == nil {
			line = append(line, "NULL"...)
		}
		line = append(line, h.Value...)
	}
	return line
}

// escapeForTerminal keeps line feeds and tabs, which the template may have. It runs last, so that lengths and modifiers
// such as {hex} apply to the record's own bytes.
func escapeForTerminal(text string) string {
	var escaped strings.Builder
	for {
		end := strings.IndexAny(text, "\n\t")
		if end < 0 {
			return escaped.String() + human.Text(text)
		}
		escaped.WriteString(human.Text(text[:end]))
		escaped.WriteByte(text[end])
		text = text[end+1:]
	}
}
