package nodes

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
)

const resultFile = "result.json"

// spawn runs a plan in another process of this program, so that a panic or a leak does not reach the next seed. The
// process writes its logs and its result to dir.
func spawn(p plan, dir string, patience time.Duration) (res result) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*patience) // if a method of the cluster hangs
	defer cancel()
	data := filepath.Join(dir, "data") // a process that crashes leaves its temporary folders
	if err := os.Mkdir(data, 0o755); err != nil {
		return result{Violations: []string{err.Error()}}
	}
	defer os.RemoveAll(data)
	args := append(p.args(), "-test.run", "^TestFaults$", "-test.v", "-test.timeout", (15 * patience).String(), "-patience", patience.String(), "-logs", dir)
	cmd := exec.CommandContext(ctx, os.Args[0], args...)
	cmd.Env = append(os.Environ(), "TMPDIR="+data)
	if p.size.on(virtual) && p.seed%4 != 0 { // one thread needs a third less CPU, but several find other races
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
	}
	output, failed := cmd.CombinedOutput()
	_ = os.WriteFile(filepath.Join(dir, "output.txt"), output, 0o644) // it only helps to explain a failure
	text, err := os.ReadFile(filepath.Join(dir, resultFile))
	if err == nil {
		err = json.Unmarshal(text, &res)
	}
	for _, v := range history.CheckOutput("the process", string(output)) {
		res.Violations = append(res.Violations, v.String())
	}
	if len(res.Violations) == 0 && (failed != nil || err != nil) {
		res.Violations = append(res.Violations, fmt.Sprintf("the process ended with %v, and its result with %v", failed, err))
	}
	return res
}

// summary adds up the results of many seeds.
type summary struct {
	begin             time.Time
	seeds, violations int
	records           int64
	duration          time.Duration
	faults            map[string]int
	pauses            map[string]time.Duration
	failed            []uint64
}

func (s *summary) add(seed uint64, res result) {
	s.seeds, s.violations, s.records = s.seeds+1, s.violations+len(res.Violations), s.records+res.Records
	s.duration += res.Troubled
	for name, n := range res.Faults {
		s.faults[name] += n
	}
	for name, d := range res.Pauses {
		s.pauses[name] = max(s.pauses[name], d)
	}
	if len(res.Violations) > 0 {
		s.failed = append(s.failed, seed)
	}
}

func (s *summary) String() string {
	var kinds []string
	for _, name := range slices.Sorted(maps.Keys(s.faults)) {
		kind := fmt.Sprint(name, " ", s.faults[name])
		if d, measured := s.pauses[name]; measured {
			kind += fmt.Sprintf(" (longest pause %v)", d.Round(100*time.Millisecond))
		}
		kinds = append(kinds, kind)
	}
	return fmt.Sprintf("%d seeds in %v, %v of cluster time under faults, %d records, faults: %s; %d violations, failed seeds: %v",
		s.seeds, time.Since(s.begin).Round(time.Second), s.duration.Round(time.Second), s.records, strings.Join(kinds, ", "), s.violations, s.failed)
}
