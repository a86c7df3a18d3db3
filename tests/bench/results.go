package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

// results are the raw figures of one run.
type results struct {
	Setup  setup
	Series map[string]map[string]*series // by measurement and column
	file   string                        // "" if they are not saved
	runs   runs                          // from which they were merged for the pages
}

// setup is what must be the same for all figures of a run.
type setup struct {
	Cores, System   string
	Kafka, Java, Go string
	Program         string // the SHA-256 of gregor's binary
	Commit          string // the binary's version, which `make build` takes from git describe
	Rounds          int
	MiB             int64
	Earlier         string `json:",omitempty"` // the version of the binary of -earlier
}

// series has the rounds of one measurement on one server or the floor.
type series struct {
	Rounds  []figures
	Failure string  `json:",omitempty"`
	Seconds float64 `json:",omitempty"`
	Kept    bool    `json:",omitempty"` // from an earlier run, by -keep-kafka
}

func (s *series) made() bool { return len(s.Rounds) > 0 || s.Failure != "" }

// openResults returns new results, or with -resume those in the file, without their failures.
func (b *bench) openResults(file string) (*results, error) {
	if file == "" {
		if *resume {
			return nil, errors.New("-resume continues only a run for the pages: leave out -servers and -profile, and add -update to -only")
		}
		return &results{}, nil
	}
	program, err := os.ReadFile(b.gregor)
	if err != nil {
		return nil, err
	}
	java, err := exec.Command("java", "--version").Output()
	if err != nil {
		return nil, err
	}
	now := setup{Cores: machine(), System: system(), Kafka: apache.Followed, Java: strings.Join(strings.Fields(string(java))[:2], " "),
		Go: strings.TrimPrefix(runtime.Version(), "go"), Program: fmt.Sprintf("%x", sha256.Sum256(program)), Rounds: *rounds, MiB: *mib}
	now.Commit, err = versionOf(b.gregor)
	if err == nil && *earlierBinary != "" {
		now.Earlier, err = versionOf(*earlierBinary)
	}
	if err != nil {
		return nil, err
	}
	if *resume {
		return resumed(file, now)
	}
	return &results{Setup: now, file: file}, nil
}

func versionOf(binary string) (version string, err error) {
	out, err := exec.Command(binary, "version").Output()
	if err != nil {
		return "", err
	}
	if _, err := fmt.Sscanf(string(out), "gregor %s", &version); err != nil {
		return "", fmt.Errorf("%s version has printed %q: %w", binary, out, err)
	}
	return version, nil
}

func resumed(file string, now setup) (*results, error) {
	rs, err := loadResults(file)
	if err != nil {
		return nil, err
	}
	if rs.Setup != now {
		return nil, fmt.Errorf("the saved run had %+v, and this one has %+v: begin a new run, without -resume", rs.Setup, now)
	}
	for _, columns := range rs.Series {
		for _, s := range columns {
			s.Failure = ""
		}
	}
	return rs, nil
}

func loadResults(file string) (*results, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	rs := &results{file: file}
	return rs, json.Unmarshal(text, rs)
}

func (rs *results) save() error {
	if rs.file == "" {
		return nil
	}
	return saveJSON(rs.file, rs)
}

func saveJSON(file string, v any) error {
	text, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// series returns a series, which is empty at first.
func (rs *results) series(name, column string) *series {
	if rs.Series == nil {
		rs.Series = map[string]map[string]*series{}
	}
	if rs.Series[name] == nil {
		rs.Series[name] = map[string]*series{}
	}
	if rs.Series[name][column] == nil {
		rs.Series[name][column] = &series{}
	}
	return rs.Series[name][column]
}

// has reports whether any server has figures or a failure for a measurement.
func (rs *results) has(name string) bool {
	for _, s := range rs.Series[name] {
		if s.made() {
			return true
		}
	}
	return false
}

func (rs *results) failures() (out []string) {
	for name, columns := range rs.Series {
		for column, s := range columns {
			if s.Failure != "" {
				out = append(out, name+" on "+column)
			}
		}
	}
	slices.Sort(out)
	return out
}

func (s *series) add(f figures) {
	maps.DeleteFunc(f, func(_ string, v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }) // JSON has neither
	s.Rounds = append(s.Rounds, f)
}

// fail keeps the beginning of an error, in a form that fits into a table.
func (s *series) fail(err error) {
	why, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
	if most := 160; len(why) > most {
		why = strings.ToValidUTF8(why[:most], "") + "…"
	}
	s.Failure = strings.ReplaceAll(why, "|", "/")
}

// values returns a figure of each round.
func (s *series) values(figure string) (v []float64) {
	for _, f := range s.Rounds {
		if x, ok := f[figure]; ok {
			v = append(v, x)
		}
	}
	return v
}

// middle sorts values and returns their median, or NaN if there are none.
func middle(v []float64) float64 {
	slices.Sort(v)
	switch n := len(v); {
	case n == 0:
		return math.NaN()
	case n%2 == 0:
		return (v[n/2-1] + v[n/2]) / 2
	default:
		return v[n/2]
	}
}
