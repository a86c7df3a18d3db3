package guide

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const clientsPage = "docs/guide/clients.md"

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The script on the page about clients is the file that tests/interop runs.
func TestClientsAreTheExamples(t *testing.T) {
	const file = "examples/clients/orders.sh"
	script := strings.TrimSpace(readFile(t, file))
	if !slices.ContainsFunc(readPage(t, clientsPage).steps, func(st step) bool { return st.text == script }) {
		t.Errorf("no block of %s equals %s", clientsPage, file)
	}
}

func TestClientsHaveTheTestedVersions(t *testing.T) {
	page := readFile(t, clientsPage)
	for _, library := range []struct{ pinnedIn, beforePin, beforeVersionOnPage string }{
		{"examples/clients/pom.xml", `kafka-clients</artifactId>\s*<version>`, "kafka-clients:"},
		{"tests/rig/clients/python/requirements.txt", "confluent-kafka==", "confluent-kafka=="},
		{"tests/rig/clients/python/requirements.txt", "kafka-python==", "kafka-python=="},
		{"tests/rig/clients/node/package.json", `"kafkajs": "`, "kafkajs@"},
		{"go.mod", "twmb/franz-go v", "franz-go@v"},
	} {
		pin := regexp.MustCompile(library.beforePin + `([\d.]+)`).FindStringSubmatch(readFile(t, library.pinnedIn))
		if pin == nil {
			t.Fatalf("%s lacks %s", library.pinnedIn, library.beforePin)
		}
		if want := library.beforeVersionOnPage + pin[1]; !strings.Contains(page, want) {
			t.Errorf("%s lacks %s, the version of %s", clientsPage, want, library.pinnedIn)
		}
	}
}
