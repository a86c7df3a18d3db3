package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
)

// dumpProfiles adds the goroutines and the heap to the logs of a failed run.
func dumpProfiles(dir string) {
	for name, profile := range map[string]struct {
		file  string
		debug int
	}{"goroutine": {"goroutines.txt", 1}, "heap": {"heap.pprof", 0}} {
		if f, err := os.Create(filepath.Join(dir, profile.file)); err == nil {
			_ = errors.Join(pprof.Lookup(name).WriteTo(f, profile.debug), f.Close()) // the run has failed already
		}
	}
}

// dumpPartitions adds each broker's view of the incomplete partitions, and doctor's report, to the logs of a failed run.
func (r *run) dumpPartitions() {
	var text strings.Builder
	for id := 1; id <= r.size[brokers]; id++ {
		ctx, cancel := context.WithTimeout(context.Background(), r.timeout)
		topics, err := r.metadata(ctx, id)
		cancel()
		fmt.Fprintf(&text, "broker %d (error: %v)\n%s\n", id, err, strings.Join(incomplete(topics), "\n"))
	}
	fmt.Fprintf(&text, "doctor\n%s\n", strings.Join(r.examine(), "\n"))
	_ = os.WriteFile(filepath.Join(r.dir, "partitions.txt"), []byte(text.String()), 0o644) // the run has failed already
}

// dumpHistories adds what the clients saw to the logs of a failed run, because a second run of its seed may pass.
func (r *run) dumpHistories() {
	r.mu.Lock()
	failed := len(r.Violations) > 0
	r.mu.Unlock()
	if !failed {
		return
	}
	for _, s := range r.streams {
		s.mu.Lock()
		text, _ := json.Marshal(s.parts) // they have only numbers and texts
		s.mu.Unlock()
		_ = os.WriteFile(filepath.Join(r.dir, "history-"+s.topic+".json"), text, 0o644) // the run has failed already
	}
}
