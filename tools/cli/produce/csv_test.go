package produce

import (
	"fmt"
	"strings"
	"testing"
)

// readCSV returns the values, and the errors with their lines.
func readCSV(t *testing.T, text string, f flags) string {
	t.Helper()
	f.input = "csv"
	p, err := f.newParser("t", false)
	if err != nil {
		t.Fatal(err)
	}
	input, err := p.newInput()
	if err != nil {
		t.Fatal(err)
	}
	input.Reader, input.limit = strings.NewReader(text), func() Limit { return Limit{Bytes: freeLineBytes} }
	groups := make(chan []line, 1000)
	next, err := input.read(t.Context(), groups)
	close(groups)
	var out []string
	for group := range groups {
		for _, l := range group {
			if l.err != nil {
				l.value = fmt.Appendf(nil, "line %d: %v", l.number, l.err)
			}
			out = append(out, string(l.value))
		}
	}
	if err != nil {
		out = append(out, fmt.Sprintf("stopped at %d: %v", next, err))
	}
	return strings.Join(out, "\n")
}

func TestCSVAsSpreadsheetsSaveIt(t *testing.T) {
	const want = `{"id":"007","name":"Köln, \"a\"\nb","price":"2,50"}` + "\n" + `{"id":"8","name":"","price":"1;2"}`
	const commas = "id,name,price\n007,\"Köln, \"\"a\"\"\nb\",\"2,50\"\n8,,1;2\n"
	const semicolons = "id;name;price\n007;\"Köln, \"\"a\"\"\nb\";2,50\n8;;\"1;2\""
	for name, text := range map[string]string{
		"clean":         commas,
		"semicolons":    semicolons,
		"tabs":          "id\tname\tprice\n007\t\"Köln, \"\"a\"\"\nb\"\t2,50\n8\t\t1;2\n",
		"BOM and CRLF":  "\ufeff" + strings.ReplaceAll(semicolons, "\n", "\r\n"),
		"CR":            strings.ReplaceAll(commas, "\n", "\r"),
		"blanks":        "id, name, price\n007, \"Köln, \"\"a\"\"\nb\", \"2,50\"\n8, , 1;2\n",
		"sep":           "sep=;\r\n" + semicolons,
		"empty rows":    "\n;;\n" + strings.Replace(semicolons, "\n8", "\n;;\n \n8", 1) + "\n;;\n\n",
		"empty columns": "id ; name;price;;\n007;\"Köln, \"\"a\"\"\nb\";2,50;;\n8;;\"1;2\";;\n",
	} {
		if got := readCSV(t, text, flags{}); got != want {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestCSVErrorsNameTheirCause(t *testing.T) {
	for _, c := range []struct {
		text string
		f    flags
		want string // the beginning
	}{
		{text: "Orders\nid,n\n1,2\n", want: "stopped at 2: the row has 2 cells, but line 1 names 1 column; if that line is a title"},
		{text: "Orders;;\n;;\nid;n;m\n1;2;3\n", want: "stopped at 3: the row has 3 cells, but line 1 names 1 column; if that line is a title"},
		{text: "Orders, 2026\nid;n\n1;2\n", want: "stopped at 2: the row has 2 cells"},
		{text: "price\n2,50\n", want: "stopped at 2: the row has 2 cells"},
		{text: "price\n2,50\n", f: flags{delimiter: ";"}, want: `{"price":"2,50"}`},
		{text: ",a\n1,2\n", want: "stopped at 1: column 1 has no name"},
		{text: "a,a\n1,2\n", want: `stopped at 1: two columns have the name "a"`},
		{text: "a,b\n1,2\n", f: flags{keyField: "A"}, want: "stopped at 1: --key-field A: the header has no such column"},
		{text: "PK\x03\x04\x14", want: "stopped at 1: the input is a workbook"},
		{text: "a,b\nK\xf6ln,1\n2,3\n", want: "line 2: the text is not UTF-8"},
		{text: "a,b\n1,2\nTotal\n3,NULL\n", f: flags{null: "NULL"}, want: "{\"a\":\"1\",\"b\":\"2\"}\nline 3: the row has 1 cell, but line 1 names 2 columns\n{\"a\":\"3\",\"b\":null}"},
		{text: "a,b\n5\" disk,1\n", want: `line 2: a cell contains "`},
		{text: "a,b\n1,\"2\n3,4\n", want: "stopped at 2: a quoted cell does not end"},
		{text: "a,b\n1,\"" + strings.Repeat("x", 2*freeLineBytes), want: "stopped at 2: the row has more than"},
	} {
		if got := readCSV(t, c.text, c.f); !strings.HasPrefix(got, c.want) {
			t.Errorf("%.40q gives %.200s", c.text, got)
		}
	}
}
