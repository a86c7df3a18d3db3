package consume

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

func TestTemplateHasTheVerbsOfKcatAndRpk(t *testing.T) {
	r := &record.Record{Topic: "t", Partition: 1, Record: batch.Record{
		Offset: 2, Timestamp: 1_700_000_000_000, Key: []byte("k\x1b"), Value: []byte("val"),
		Headers: []batch.Header{{Key: []byte("a"), Value: []byte("b")}, {Key: []byte("c")}},
	}}
	for text, want := range map[string]string{
		`%p %o %k %v\n`:          "1 2 k\x1b val\n",
		`%t\t%T %s %S %K`:        "t\t1700000000000 val 3 2",
		`%R%s`:                   "\x00\x00\x00\x03val",
		`\"%s\" \\"`:             `"val" \"`,
		`%h`:                     "a=b,c=NULL",
		`[%h] %h{%k:%v;} %H`:     "[a=b,c=NULL] a:b;c:; 2",
		`%d{strftime[%F %T]} %i`: "2023-11-14 22:13:20 1",
		`{"v":"%v{hex}"} 100%%s`: `{"v":"76616c"} 100%s`,
	} {
		parsed, err := parseTemplate(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := string(parsed.lineFormat(false)(nil, r)); got != want {
			t.Errorf("%s: %q", text, got)
		}
	}
	for _, text := range []string{"%", "%z", "%ö", "%e", "%v{", "%v{nothing}", "%h{%k"} {
		if _, err := parseTemplate(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
	parsed, _ := parseTemplate(`%K\t%k\n`)
	if got := string(parsed.lineFormat(true)(nil, r)); !strings.HasPrefix(got, "2\t") || strings.Contains(got, "\x1b") || !strings.HasSuffix(got, "\n") {
		t.Errorf("a terminal gets %q", got)
	}
}

func TestKcatsLengthsTellATombstoneFromAnEmptyValue(t *testing.T) {
	parsed, err := parseTemplate(`%S %R %V`)
	if err != nil {
		t.Fatal(err)
	}
	for want, value := range map[string][]byte{"-1 \xff\xff\xff\xff 0": nil, "0 \x00\x00\x00\x00 0": {}} {
		if got := string(parsed.lineFormat(false)(nil, &record.Record{Record: batch.Record{Value: value}})); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
