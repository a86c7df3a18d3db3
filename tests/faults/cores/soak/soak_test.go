package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestSoakContinuesAfterTheLastSeed also checks that a repetition of old seeds does not lower the last seed.
func TestSoakContinuesAfterTheLastSeed(t *testing.T) {
	*path, *seeds = filepath.Join(t.TempDir(), "last_seed.txt"), 4
	for _, step := range []struct{ from, last uint64 }{{0, testSeeds + 4}, {0, testSeeds + 8}, {1, testSeeds + 8}} {
		*from = step.from
		if code, err := soak(); code != 0 || err != nil {
			t.Fatalf("exit code %d, %v", code, err)
		}
		if text, err := os.ReadFile(*path); err != nil || string(text) != fmt.Sprintln(step.last) {
			t.Fatalf("the file has %q, want %d; %v", text, step.last, err)
		}
	}
}

func TestStoredSeedIsAfterThoseOfTheTests(t *testing.T) {
	if last, err := lastSeed("last_seed.txt"); err != nil || last <= testSeeds {
		t.Errorf("last_seed.txt has %d, %v", last, err)
	}
}

func TestSoakEndsWhenTold(t *testing.T) {
	*seeds = 0
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r := &run{first: 1, next: 1}
	r.all(ctx)
	if r.done.Load() > 0 {
		t.Errorf("%d seeds ran", r.done.Load())
	}
}
