package twin

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

// leftOutGroups says why groups of Apache Kafka's tests do not run with gregor. A test belongs to the first
// group whose expression matches its reason in tests/conformance/skip.txt.
var leftOutGroups = []struct {
	title  string
	reason *regexp.Regexp
}{
	{"Tests that run their own Java classes on the server", regexp.MustCompile(`Java class\b|Java classes\b`)},
	{"Tests that use objects in the server's JVM", regexp.MustCompile(`^(looks into|calls|reads the) |through ReplicaManager`)},
	{"Tests of features that gregor does not have yet", regexp.MustCompile(`^needs `)},
	{"Tests that expect something else", regexp.MustCompile(``)},
}

// testClass finds the classes in a line of skip.txt. The second part matches if the line contains all
// tests of the class.
var testClass = regexp.MustCompile(`([A-Z]\w*Test)\\\.(\.\*)?`)

// LeftOut returns the section of docs/reference/compatibility.md about the tests in tests/conformance/skip.txt, whose
// content is the argument.
func LeftOut(skip string) string {
	groups := make([]strings.Builder, len(leftOutGroups))
	for line := range strings.Lines(skip) {
		tests, reason, ok := strings.Cut(strings.TrimSpace(line), "  # ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		var names []string
		for _, m := range testClass.FindAllStringSubmatch(tests, -1) {
			name := "`" + m[1] + "`"
			if m[2] == "" {
				name += " (in part)"
			}
			names = append(names, name)
		}
		for i := range leftOutGroups {
			if leftOutGroups[i].reason.MatchString(reason) {
				fmt.Fprintf(&groups[i], "- %s: %s\n", strings.Join(names, ", "), reason)
				break
			}
		}
	}
	var b strings.Builder
	b.WriteString("\n## Tests of Apache Kafka that are left out\n\n" +
		"`make conformance` runs the integration tests of Apache Kafka " + apache.Version + " with gregor. It leaves out the following ones;\n" +
		"`tests/conformance/skip.txt` has the names of the methods.\n" +
		"Two other tests name Java classes for the server and run with replacements: ShareConsumerRackAwareTest with gregor's assignor `rack`,\n" +
		"and GroupAuthorizerIntegrationTest with logins instead of its principal builder.\n")
	for i := range groups {
		if groups[i].Len() > 0 {
			fmt.Fprintf(&b, "\n%s:\n\n%s", leftOutGroups[i].title, groups[i].String())
		}
	}
	return b.String()
}
