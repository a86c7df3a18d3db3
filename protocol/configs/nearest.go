package configs

import (
	"strings"

	"github.com/agnivade/levenshtein"
)

// Nearest returns the key whose name is most similar to the given name, for "did you mean" messages.
// It returns "" if more than a third of the letters differ.
func Nearest(kind Kind, name string) string {
	var names []string
	for _, d := range All(kind) {
		if !d.Internal || strings.HasPrefix(d.Name, "gregor.") { // these are hidden only from DescribeConfigs
			names = append(names, d.Name)
		}
	}
	return NearestOf(names, name)
}

// NearestOf is like Nearest for any list of keys.
func NearestOf(keys []string, name string) string {
	best, bestDistance := "", len(name)/3+1
	if len(name) > 200 {
		return ""
	}
	for _, key := range keys {
		// The distance is at least the difference of the lengths, which is much cheaper.
		if max(len(name)-len(key), len(key)-len(name)) >= bestDistance {
			continue
		}
		if n := levenshtein.ComputeDistance(name, key); n < bestDistance {
			best, bestDistance = key, n
		}
	}
	return best
}
