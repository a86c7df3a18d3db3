package configs

import "strings"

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
		if n := distance(name, key, bestDistance); n < bestDistance {
			best, bestDistance = key, n
		}
	}
	return best
}

// distance returns the Levenshtein distance of a and b. If the distance is at least `limit`, the
// result may be any number that is at least `limit`.
func distance(a, b string, limit int) int {
	if diff := len(a) - len(b); diff >= limit || -diff >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		diagonal, low := row[0], i
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := diagonal
			if a[i-1] != b[j-1] {
				cost++
			}
			diagonal = row[j]
			row[j] = min(cost, row[j]+1, row[j-1]+1)
			low = min(low, row[j])
		}
		if low >= limit {
			return limit
		}
	}
	return row[len(b)]
}
