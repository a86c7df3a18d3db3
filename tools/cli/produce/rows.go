package produce

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/human"
)

// rowParser converts each row of a CSV file to a JSON object. A cell is a string, because a guess would damage 007 or a long
// number. Only a schema makes it another value.
type rowParser struct {
	*parser
	delimiter rune // 0 without --delimiter
	columns   []column
	keyColumn int // -1 without --key-field
	object    []byte
	memory    *slabs
}

type column struct {
	member    []byte // the name as JSON, with its colon
	isLiteral bool   // the schema wants no string
}

func (p *rowParser) setHeader(names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), isBlank) // these are the last ones
	if p.keyColumn = slices.Index(names, p.keyField); p.keyField != "" && p.keyColumn < 0 {
		return fmt.Errorf("--key-field %s: the header has no such column, but %s", p.keyField, human.Text(human.Some(names)))
	}
	var literals map[string]bool
	if p.value.encoder != nil {
		literals = p.value.encoder.LiteralFields(p.value.message)
	}
	for _, name := range names {
		p.columns = append(p.columns, column{append(record.AppendContent(nil, []byte(name)), ':'), literals[name]})
	}
	return nil
}

func (p *rowParser) parseRow(lines []line, row []string) (_ []line, err error) {
	p.object = append(p.object[:0], '{')
	for i, c := range p.columns {
		p.object = p.appendMember(p.object, c, row[i])
	}
	p.object = append(p.object, '}')
	l := line{value: p.memory.keep(p.memory.extend(nil, p.object))}
	if p.keyColumn >= 0 {
		if l.key, err = p.keyOfCell(row[p.keyColumn]); err != nil {
			return lines, err
		}
	}
	if l.value, err = p.value.encode(l.value); err != nil {
		return lines, err
	}
	return p.finish(lines, l, nil)
}

func (p *rowParser) appendMember(object []byte, c column, cell string) []byte {
	isMissing := c.isLiteral && isBlank(cell)
	if isMissing && p.value.encoder.Type != schemas.Avro {
		return object
	}
	if len(object) > 1 {
		object = append(object, ',')
	}
	object = append(object, c.member...)
	switch {
	case isMissing, p.null != "" && cell == p.null:
		return append(object, "null"...)
	case c.isLiteral && literalOf(cell) != "":
		return append(object, literalOf(cell)...)
	}
	return record.AppendContent(object, []byte(cell))
}

// literalOf returns the JSON in a cell, or "". Excel writes TRUE and FALSE.
func literalOf(cell string) string {
	cell = strings.TrimSpace(cell)
	if strings.EqualFold(cell, "true") || strings.EqualFold(cell, "false") {
		return strings.ToLower(cell)
	}
	if json.Valid([]byte(cell)) {
		return cell
	}
	return ""
}

func (p *rowParser) keyOfCell(cell string) ([]byte, error) {
	if cell == "" || cell == p.null {
		return nil, fmt.Errorf("the column %s is empty, so the row has no key", p.keyField)
	}
	if p.key.encoder == nil {
		return p.memory.keep(p.memory.extend(nil, []byte(cell))), nil
	}
	key, err := p.key.encode(record.AppendContent(nil, []byte(cell)))
	if literal := literalOf(cell); err != nil && literal != "" {
		return p.key.encode([]byte(literal))
	}
	return key, err
}
