// Package testseed is for tests. It gives a random test a seed with which a failure can be replayed.
package testseed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Get returns the number in RAPID_SEED, the variable that also chooses the cases of package rapid. Without a number,
// or with 0, each call returns a new seed. The caller prints it.
func Get() uint64 {
	text, _ := os.LookupEnv("RAPID_SEED")
	if seed, err := strconv.ParseUint(text, 10, 64); err == nil && seed != 0 {
		return seed
	}
	return rand.Uint64()
}

// Count returns how many of a test's seeds run: a fifth with the flag -short, which `make test` sets, and otherwise all.
func Count[N int | uint64](all N) N {
	if testing.Short() {
		return (all + 4) / 5
	}
	return all
}
