package jmx

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/internal/javaregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

func environment(pairs ...string) configs.Environment {
	return func(name string) (string, bool) {
		if i := slices.Index(pairs, name); i >= 0 {
			return pairs[i+1], true
		}
		return "", false
	}
}

func load(t *testing.T, jar, text string) (*Exporter, error) {
	file := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Agent{Jar: jar, File: file}, environment("SECRET", "hunter2"))
}

func mustLoad(t *testing.T, jar, text string) *Exporter {
	e, err := load(t, jar, text)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

var sizeBean = Bean{"kafka.log", []Key{{"type", "Log"}, {"name", "Size"}, {"topic", "t"}}}

// scrape returns the series for one attribute.
func scrape(e *Exporter, value float64) (string, error) {
	var text strings.Builder
	out := bufio.NewWriter(&text)
	err := e.Scrape(out, Selection{}, func(sink Sink) { sink(sizeBean, "Value", Value{Number: value}) })
	out.Flush()
	lines := slices.DeleteFunc(strings.Split(text.String(), "\n"), func(l string) bool {
		return strings.HasPrefix(l, "#") || strings.HasPrefix(l, "jmx_")
	})
	return strings.Join(lines, ""), err
}

func TestRuleFiles(t *testing.T) {
	const counter = "rules: [{pattern: Size, name: a, type: COUNTER}]"
	const gauge = "rules: [{pattern: Size, name: a_total}]"
	for _, c := range []struct{ jar, text, want string }{
		{"", "", `kafka_log_Log_Value{name="Size",topic="t"} 5`},
		{"", "\ufeffrules:\r\n- pattern: name=(\\w+)\r\n  name: a\r\n  name: b_$1\r\n", "b_Size 5"},
		{"", "# caf\xe9\nrules: [{pattern: Size, name: a}]", "a 5"},
		{"", "\xff\xfe" + strings.Join(strings.Split("rules: [{pattern: Size, name: a}]", ""), "\x00") + "\x00", "a 5"},
		{"", "blacklistObjectNames: ['kafka.*:topic=?,*']", ""},
		{"", "includeObjectNames: ['kafka.log:type=Log']\nwhitelistObjectNames: ['*:*']", ""},
		{"", "excludeObjectNameAttributes: {'kafka.log:*': [Value]}", ""},
		{"agent-0.14.0.jar", counter, "a 5"},
		{"agent-0.20.0.jar", counter, "a 5"},
		{"agent-1.0.1.jar", counter, "a_total 5"},
		{"agent-0.20.0.jar", gauge, "a_total 5"},
		{"agent.jar", gauge, "a 5"},
	} {
		if got, err := scrape(mustLoad(t, c.jar, c.text), 5); got != c.want || err != nil {
			t.Errorf("%s with %q: got %q, %v, want %q", c.jar, c.text, got, err, c.want)
		}
	}
}

func TestRememberedMatchesFollowTheValue(t *testing.T) {
	for _, text := range []string{
		"rules: [{pattern: 'Value: 3$', name: three}, {pattern: Size, name: other}]",
		"rules: [{pattern: 'Value(.+)', name: a, labels: {text: $1}}]",
		`rules: [{pattern: 'Value: ([12])', name: a, value: $1, valueFactor: 2}]`,
	} {
		old := mustLoad(t, "", text)
		for _, value := range []float64{1, 2, 4, 3, 3, 10, 11, 20, 1} {
			got, _ := scrape(old, value)
			if want, _ := scrape(mustLoad(t, "", text), value); got != want {
				t.Errorf("%s for %v: got %q, want %q", text, value, got, want)
			}
		}
	}
}

func TestChangedFileIsReadAgain(t *testing.T) {
	e := mustLoad(t, "", "")
	for i, text := range []string{"rules: [{pattern: Size, name: a}]", "rules: ["} {
		modified := time.Unix(int64(i+1), 0)
		if os.WriteFile(e.File, []byte(text), 0o600) != nil || os.Chtimes(e.File, modified, modified) != nil {
			t.Fatal("cannot change the file")
		}
		if got, err := scrape(e, 5); got != "a 5" || (err != nil) != (i == 1) {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}

func TestChangedProtectionIsReported(t *testing.T) {
	const basic = "httpServer: {authentication: {basic: {username: u, password: hunter2}}}"
	for _, c := range []struct {
		before, after string
		isReported    bool
	}{
		{"", basic, true},
		{basic, "", true},
		{basic, strings.Replace(basic, "hunter2", "hunter22", 1), true},
		{"", "httpServer: {hunter2: }", true},
		{basic, "# a comment\n" + basic, false},
		{"", "httpServer: {threads: {maximum: 2}}", false},
	} {
		e := mustLoad(t, "", c.before)
		text, modified := []byte(c.after+"\nrules: [{pattern: Size, name: a}]"), time.Unix(1, 0)
		if os.WriteFile(e.File, text, 0o600) != nil || os.Chtimes(e.File, modified, modified) != nil {
			t.Fatal("cannot change the file")
		}
		got, err := scrape(e, 5)
		if got != "a 5" || (err != nil) != c.isReported || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("from %q to %q: %q, %v", c.before, c.after, got, err)
		}
	}
}

func TestCostlyPatternIsNotRepeated(t *testing.T) {
	e := mustLoad(t, "", `rules: [{pattern: '(.*)*(.*)*(.*)*\1\2\d{9}', name: a}]`)
	var failedAt []time.Time
	for value := range 2 {
		if got, err := scrape(e, float64(value)); got != "" || err == nil || !strings.Contains(err.Error(), "rule 1") {
			t.Fatalf("%q, %v", got, err)
		}
		for _, f := range e.matcher.failed {
			failedAt = append(failedAt, f.at)
		}
	}
	if len(failedAt) != 2 || failedAt[0] != failedAt[1] {
		t.Errorf("the pattern has failed at %v", failedAt)
	}
}

func TestMatchesContainTheRequiredLiterals(t *testing.T) {
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	join := func(n int, parts ...string) (text string) {
		for range n {
			text += parts[random.IntN(len(parts))]
		}
		return text
	}
	for range 500 {
		pattern := join(5, "ab", "aab", "b", "?", "*", "+", "{0,1}", "|", "(", ")", "(ab|b)", "[ab]", `\w`, `\x61`, ".")
		re, err := javaregexp.Compile(pattern)
		for i := 0; err == nil && i < 30; i++ {
			text := join(random.IntN(8), "a", "b")
			matches, _ := re.Matches(text)
			isMissing := func(literal string) bool { return !strings.Contains(text, literal) }
			if matches && slices.ContainsFunc(requiredLiterals(pattern), isMissing) {
				t.Fatalf("seed %d: %s matches %s without %q", seed, pattern, text, requiredLiterals(pattern))
			}
		}
	}
}

func TestFindAgents(t *testing.T) {
	agents, warnings := FindAgents(environment("JMX_PORT", "9999",
		"KAFKA_OPTS", `-Xmx1G "-javaagent:/a b/jmx_prometheus.jar=7071:/r" -javaagent:jolokia.jar=password=hunter2`,
		"EXTRA_ARGS", `-javaagent:x.jar=[::1]:7072:C:\r.yml -javaagent:jmx_prometheus.jar`))
	want := []Agent{{"/a b/jmx_prometheus.jar", "/r", "", 7071}, {"x.jar", `C:\r.yml`, "::1", 7072}}
	if !slices.Equal(agents, want) || len(warnings) != 3 || strings.Contains(fmt.Sprint(warnings), "hunter2") {
		t.Errorf("%v, %q", agents, warnings)
	}
}

func TestUnusableProtectionIsRefused(t *testing.T) {
	for _, text := range []string{
		"hunter2", "{ssl: }", "{authentication: }", "{authentication: hunter2}",
		"{authentication: {plugin: {class: X}}}",
		"{ssl: {keyStore: {filename: missing.jks, password: hunter2}}}", "{SSL: {}}", "*hunter2",
		"{authentication: {basic: {username: u, password:hunter2}}}",
		"{authentication: {basic: {username: u, password: '${UNSET}'}}}",
		"{authentication: {basic: {username: u, algorithm: SHA-256, salt: hunter2}}}",
	} {
		if _, err := load(t, "", "httpServer: "+text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The hashes are from Python's hashlib.
func TestPasswords(t *testing.T) {
	for _, keys := range []string{
		"password: hunter2", "password: '${SECRET}'",
		"algorithm: SHA-1, salt: s, passwordHash: 1196181c96551176b2528d1c9bcca2c4173edb35",
		"algorithm: PBKDF2WithHmacSHA256, salt: s, iterations: 3, passwordHash: 'E5:43:D8:33:47:76:69:DC'",
	} {
		p := mustLoad(t, "", "httpServer: {authentication: {basic: {username: u, "+keys+"}}}").Password
		for range 2 { // the second time, the right password is known
			if p.Accepts(t.Context(), "u", "") || p.Accepts(t.Context(), "v", "hunter2") {
				t.Errorf("%s accepts a wrong login", keys)
			}
			if !p.Accepts(t.Context(), "u", "hunter2") {
				t.Errorf("%s refuses the right login", keys)
			}
		}
	}
}

func FuzzRuleFile(f *testing.F) {
	f.Add("rules: [{pattern: 'name=(\\w+)', name: a_$1, labels: {$1: b}}]\nincludeObjectNames: ['*:a=\"b,c\",*']")
	f.Add("httpServer: &a {authentication: {basic: *a}}")
	f.Fuzz(func(t *testing.T, text string) {
		if e, err := load(t, "", text); err == nil {
			_, _ = scrape(e, 1)
		}
	})
}
