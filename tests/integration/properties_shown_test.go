package integration

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// withoutEffects are files that name configuration keys but do not test their effects.
var withoutEffects = []string{"properties_shown_test.go", "dynamic_configs.go", "beyond.go"}

// namesIn returns all words that could be configuration keys in the test files below the paths. For
// packages below tests/, it reads all files.
func namesIn(t *testing.T, paths ...string) map[string]bool {
	t.Helper()
	key := regexp.MustCompile(`[a-z0-9]+(?:[-.][a-z0-9]+)*`)
	found := map[string]bool{}
	for _, p := range paths {
		err := filepath.WalkDir(p, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || !strings.Contains(p, "/tests/") && !strings.HasSuffix(path, "_test.go") ||
				slices.Contains(withoutEffects, filepath.Base(path)) {
				return err
			}
			text, err := os.ReadFile(path)
			for _, name := range key.FindAllString(string(text), -1) {
				found[name] = true
				for _, prefixed := strings.CutPrefix(name, "listener.name."); prefixed && name != ""; {
					_, name, _ = strings.Cut(name, ".")
					found[name] = true
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return found
}

// sameValue returns all names that set the same value as d: its own name, its synonyms, and the keys
// of topics and groups for which d is the default.
func sameValue(d *configs.Def) []string {
	names := []string{d.Name}
	for _, s := range d.Synonyms {
		names = append(names, s.Name)
	}
	for _, kind := range []configs.Kind{configs.Topic, configs.Group} {
		for _, other := range configs.All(kind) {
			if slices.ContainsFunc(other.Synonyms, func(s configs.Synonym) bool { return s.Name == d.Name }) {
				names = append(names, other.Name)
			}
		}
	}
	return names
}

// Every configuration key that gregor implements is set in a test of a whole node.
func TestEveryKeyIsShown(t *testing.T) {
	t.Parallel()
	shown := namesIn(t, ".", "../../cmd/gregor", "../../tools", "../../tests/process/system", "../../tests/rig/clients", "../../tests/process/commands", "../../tests/twin", "../../tests/process/crash", "../../tests/faults/processes", "../../tests/interop", "../../tests/rig")
	for _, kind := range []configs.Kind{configs.Broker, configs.Topic, configs.Group} {
		for _, d := range configs.All(kind) {
			isShown := slices.ContainsFunc(sameValue(d), func(name string) bool { return shown[name] })
			if d.Acts && !isShown {
				t.Errorf("%s: show its effect in a test of a whole node", d.Name)
			}
		}
	}
}
