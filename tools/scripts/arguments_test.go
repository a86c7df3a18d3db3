package scripts

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

// Arguments are parsed in the same way as by joptsimple, the library that Kafka's scripts use.
func TestParse(t *testing.T) {
	options := []option{{name: "topic", arg: "topic"}, {name: "state", arg: "state", optional: true}, {name: "list"}, {name: "partitions", arg: "n", number: true}, {name: "config", arg: "c", repeated: true}}
	for line, want := range map[string]string{
		"--topic a --list":          "map[list:[] topic:[a]] []",
		"-topic=a describe":         "map[topic:[a]] [describe]",
		"--topic --list":            "map[topic:[--list]] []", // an argument may look like an option
		"--state --list":            "map[list:[] state:[]] []",
		"--state Empty":             "map[state:[Empty]] []",
		"--config a=1 --config b=2": "map[config:[a=1 b=2]] []",
		"--topic a -- --topic b":    "map[topic:[a]] []",
		"--no":                      "no is not a recognized option",
		"--topic":                   "Option topic requires an argument",
		"--topic a --topic b":       "Found multiple arguments for option topic, but you asked for only one",
		"--partitions many":         "Cannot parse argument 'many' of option partitions",
	} {
		a, err := parse(options, strings.Fields(line))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(a.values, " ", a.words)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestFindByName(t *testing.T) {
	for program, found := range map[string]bool{"/usr/bin/kafka-topics.sh": true, "kafka-topics": true, "gregor": false, "kafka-server-stop.sh": false} {
		if (Find(program) != nil) != found {
			t.Errorf("%s: found is %t", program, !found)
		}
	}
	for line, want := range map[string]string{
		"kafka-storage.sh format -c f": "format -c f", "kafka-storage.sh info": "", "gregor format": "",
		"kafka-server-start.sh f --override a=1 --override=b=2": "server f --override=a=1 --override=b=2",
		"kafka-server-start.sh -daemon f":                       "", "kafka-server-start.sh f g": "", "kafka-server-start.sh f --override a": "", "kafka-server-start.sh": "",
	} {
		if got := strings.Join(OwnCommand(strings.Fields(line)), " "); got != want {
			t.Errorf("%s runs gregor %q, want %q", line, got, want)
		}
	}
}

// Like Kafka's scripts, every script prints its options with --help, and fails if it has no arguments.
func TestHelp(t *testing.T) {
	for _, s := range all {
		var stderr bytes.Buffer
		if code := s.do(context.Background(), nil, Offline{}, strings.NewReader(""), &bytes.Buffer{}, &stderr); code != 1 || !strings.Contains(stderr.String(), "--help") {
			t.Errorf("%s ended with %d:\n%s", s.name, code, &stderr)
		}
	}
}

func TestTextsOfValues(t *testing.T) {
	for v, want := range map[float64]string{1024: "1024.0", 12.5: "12.5", 2e7: "2.0E7", 1.25e8: "1.25E8", 0.0001: "1.0E-4", 0: "0.0"} {
		if got := command.JavaDouble(v); got != want {
			t.Errorf("%v is %s, want %s", v, got, want)
		}
	}
	if got := splitOutsideBrackets("a=1,b=[x,y],c="); len(got) != 3 || got[1] != "b=[x,y]" {
		t.Errorf("%q", got)
	}
	now := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	c := &call{arguments: &arguments{values: map[string][]string{"by-duration": {"P1DT2H3M"}}}}
	if got, err := c.resetTime(now); err != nil || now.Sub(got) != 26*time.Hour+3*time.Minute {
		t.Error(got, err)
	}
	c.values = map[string][]string{"to-datetime": {"2026-03-04T05:06:07.000"}}
	if got, err := c.resetTime(now.Add(time.Hour)); err != nil || !got.Equal(now) {
		t.Error(got, err)
	}
}
