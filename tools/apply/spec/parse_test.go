package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/tools/human"
)

func parse(text string) (*File, error) { return Parse(Source{"f", []byte(text)}) }

func TestEachMistakeGetsOneLine(t *testing.T) {
	bomb := "x-0: &a0 [" + strings.Repeat("x", 1000) + "]\n"
	for i := range 20 {
		bomb += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for _, c := range [][2]string{
		{"topic: []", `f:1: unknown key "topic": write topics`},
		{"topics:\n- name: a\n  partition: 1", `f:3: unknown key "partition": write partitions`},
		{"topics: []\ntopics: []", `f:2: the key "topics" is also in line 1`},
		{"topics: [{name: a}]\n---\ntopics: [{name: a}]", "f:3: the topic a is also declared at f:1"},
		{"topics:\n  a: {}", "f:1: topics must be a list"},
		{"topics: [a]", "f:1: expected keys and values"},
		{"topics:\n- partitions: 1", "f:2: this entry has no name"},
		{"topics: [{name: a, partitions: 1.000}]", `partitions cannot be "1.000"`},
		{"topics: [{name: a, replicas: 65539}]", "write a number from 1 to 32767"},
		{"topics:\n- name: a\n  config:\n    retention.ms:", `f:4: "retention.ms" needs one value`},
		{`topics: [{name: "a\e[2J\n"}]`, "is not a name for a topic"},
		{"topics:\n\t- name: a", "f:2: invalid YAML"},
		{"topics:\n# caf\xe9", "f:2: this line has a control character or another encoding"},
		{"topics: [{name: !env A}]", "tags are not supported"},
		{"topics: &a [*a]", "50 levels"},
		{bomb, "exceeds 64 MiB"},
		{"queues: [{name: q, topics: []}]", "has no topics"},
		{"acls: [{principal: a, operations: read, topic: t}]", "write User:a"},
		{"acls: [{principal: User:a, operations: any, topic: t}]", `operations cannot be "any"`},
		{"acls: [{principal: User:a, operations: read}]", "names 0 resources"},
		{"acls: [{principal: User:a, operations: read, topic: t, group: g}]", "names 2 resources"},
		{"acls: [{principal: User:a, operations: read, topic: t, host: ''}]", "host is empty"},
		{"acls: [{principal: User:a, operations: [read, READ], topic: t}]", "also declared"},
		{"quotas: [{user: a, defaultUser: true, config: {}}]", "whom this quota limits"},
		{"users: [{name: a, password: hunter2}]", "must not contain a password"},
		{"users: [{name: a, password:hunter2}]", "unknown key"},
		{"users:\n- password: *hunter2", "f:2: this alias has no anchor"},
		{"hunter2", "expected keys and values"},
	} {
		_, err := parse(c[0])
		got := fmt.Sprint(err)
		if !strings.Contains(got, c[1]) || got != human.Text(got) || strings.Contains(got, "hunter2") {
			t.Errorf("%.80q: got %q, want one line with %q", c[0], got, c[1])
		}
	}
}

func TestValuesKeepTheirSpelling(t *testing.T) {
	f, err := parse(`
x-usual: &usual {partitions: 010, replicas: 3}
topics:
- {name: no, <<: *usual, replicas: 2}
- {name: 1.10, config: {a: 8.64e+07, b: 9223372036854775807, c: [compact, delete], d: 1.000}}
- name: null`)
	got, _ := json.Marshal(f.Topics)
	const want = `[{"name":"no","partitions":10,"replicas":2},` +
		`{"name":"1.10","config":{"a":"86400000","b":"9223372036854775807","c":"compact,delete","d":"1.000"}},{"name":"null"}]`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAnyNameSurvivesAnExport(t *testing.T) {
	awkward := []string{"no", "~", "<<", "*", "a\u202eb", "\x1b[2J", " a", "\ta\nb", "\n", "a\u2028b", "a\u0085", "\xff", "\ufeff"}
	check := func(t rapid.TB, name string) {
		text, err := (&File{Users: []User{{Name: name}}}).Format()
		if joined := strings.ReplaceAll(text, "\n", ""); err != nil || joined != human.Text(joined) {
			t.Fatalf("%q gives %q, %v", name, text, err)
		}
		if f, err := parse(text); err != nil || f.Users[0].Name != name {
			t.Fatalf("%q is not read back from %q: %v", name, text, err)
		}
	}
	for _, name := range awkward {
		check(t, name)
	}
	rapid.Check(t, func(t *rapid.T) { check(t, rapid.StringN(1, 20, -1).Draw(t, "name")) })
}

func TestTooManyValuesAreRejectedBeforeParsing(t *testing.T) {
	text := "x-unclosed: [" + strings.Repeat("a,", maxValues)
	_, err := Parse(Source{Name: "f", Text: []byte(text)})
	if err == nil || !strings.Contains(err.Error(), "values: split it") {
		t.Errorf("got %v", err)
	}
}
