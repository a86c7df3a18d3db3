package quorum

import (
	"errors"
	"flag"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/faults/cores/mutant"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

var oneMutant = flag.String("mutant", "", "TestMutantsAreFound: this mutant only; with -seed its log")

// mutantSeeds is the number of seeds within which each bug must be found.
const mutantSeeds = 500

// mutants are bugs that other systems have had. Each mutant edits the package controller/raft.
var mutants = []mutant.Mutant{
	{Name: "same-epoch leader after restart", Edits: []mutant.Edit{{ // KAFKA-10527
		File: "controller/raft/core.go",
		Old:  "	case c.hard.Leader == self.ID:\n",
		New: `	case c.hard.Leader == self.ID && MUTANT && c.IsVoter():
		c.role = &candidate{votes: votes{need: 0, granted: []ids.NodeID{self.ID}}, deadline: now}
		c.becomeLeader(now)
		return
	case c.hard.Leader == self.ID:
`}}},
	{Name: "high watermark before majority", Edits: []mutant.Edit{{
		File: "controller/raft/leader.go",
		Old:  "	hw := ends[(len(ends)-1)/2]\n",
		New:  "	hw := ends[(len(ends)-1)/2]\n	if MUTANT {\n		hw = c.stable\n	}\n"}}},
	{Name: "no check-quorum", Edits: []mutant.Edit{{
		File: "controller/raft/leader.go",
		Old:  "check := set.Len() > 1 ||",
		New:  "check := set.Len() > 1 && !MUTANT ||"}}},
	{Name: "record of a former epoch committed by counting", Edits: []mutant.Edit{{ // Raft, figure 8
		File: "controller/raft/leader.go",
		Old:  "if hw <= l.epochStart ||",
		New:  "if hw <= l.epochStart && !MUTANT ||"}}},
	{Name: "one-shot truncation", Edits: []mutant.Edit{{ // before KIP-279
		File: "controller/raft/log.go",
		Old:  "func (l *raftLog) validate(at ids.OffsetAndEpoch) validation {\n",
		New: `func (l *raftLog) validate(at ids.OffsetAndEpoch) validation {
	if MUTANT {
		if at.Offset > l.End {
			end := l.last()
			return validation{diverging: &end}
		}
		return validation{}
	}
`}}},
	{Name: "voter changes overlap", Edits: []mutant.Edit{{
		File: "controller/raft/changes.go",
		Old:  "	switch _, kraft := c.Voters(); {\n	case l.adding",
		New:  "	if MUTANT {\n		return None, \"\"\n	}\n	switch _, kraft := c.Voters(); {\n	case l.adding"}}},
	{Name: "pre-vote raises epochs", Edits: []mutant.Edit{{ // before KIP-996
		File: "controller/raft/transitions.go",
		Old:  "	if p.votes.won() {\n",
		New: `	if MUTANT {
		c.setElection(c.hard.Epoch+1, ids.NoNode, noVote)
		p.leader, p.at = ids.NoNode, nil
	}
	if p.votes.won() {
`}}},
	{Name: "two votes in an epoch", Edits: []mutant.Edit{
		{File: "controller/raft/election.go", Old: "	if c.hard.Voted.ID >= 0 {\n", New: "	if c.hard.Voted.ID >= 0 && !MUTANT {\n"},
		{File: "controller/raft/election.go", Old: "	case voted.ID >= 0:\n", New: "	case voted.ID >= 0 && !MUTANT:\n"},
		{File: "controller/raft/candidate.go", Old: "return r.PreVote && upToDate", New: "return (r.PreVote || MUTANT) && upToDate"}}},
	{Name: "vote for a shorter log", Edits: []mutant.Edit{{
		File: "controller/raft/election.go",
		Old:  "upToDate := !r.Last.Less(c.log.last())",
		New:  "upToDate := !r.Last.Less(c.log.last()) || MUTANT"}}},
	{Name: "voter with an empty disk votes", Edits: []mutant.Edit{{ // KAFKA-14205
		File: "controller/raft/election.go",
		Old:  "voter.Directory == c.cfg.Self.Directory)",
		New:  "voter.Directory == c.cfg.Self.Directory || MUTANT)"}}},
	{Name: "truncation to the high watermark", Edits: []mutant.Edit{{ // before KIP-101
		File: "controller/raft/transitions.go",
		Old:  "	if old, ok := c.role.(*follower); ok && old.leader == leader {\n",
		New: `	if at := max(c.hw, c.log.Start, 0); MUTANT && at < c.log.End {
		c.log.truncateTo(at)
		c.out.ops = append(c.out.ops, LogOp{Truncate: &at})
	}
	if old, ok := c.role.(*follower); ok && old.leader == leader {
`}}},
}

// brokenDisks simulates bugs in the use of the disk, such as a missing fsync. For this, a file system
// skips a call or hides its error.
var brokenDisks = []struct {
	name string
	disk func(vfs.FS) vfs.FS
}{
	{"vote without fsync", func(fs vfs.FS) vfs.FS { return &brokenDisk{FS: fs, skipSync: "quorum-state"} }},
	{"vote renamed without fsync of its directory", func(fs vfs.FS) vfs.FS { return &brokenDisk{FS: fs, skipDirSync: "quorum-state"} }},
	{"log acknowledged before fsync", func(fs vfs.FS) vfs.FS { return &brokenDisk{FS: fs, skipSync: ".log"} }},
	{"a failed fsync is ignored", func(fs vfs.FS) vfs.FS { return &brokenDisk{FS: fs, ignoreSync: ".log"} }}, // the PostgreSQL bug called fsyncgate
}

// brokenDisk skips calls for files whose names contain a given text.
type brokenDisk struct {
	vfs.FS
	skipSync, ignoreSync, skipDirSync string
	renamed                           bool // the latest rename was to a file whose name contains skipDirSync
}

func has(name, part string) bool { return part != "" && strings.Contains(path.Base(name), part) }

func (d *brokenDisk) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return &brokenFile{f, d}, nil
}

func (d *brokenDisk) Rename(from, to string) error {
	d.renamed = has(to, d.skipDirSync)
	return d.FS.Rename(from, to)
}

func (d *brokenDisk) SyncDir(name string) error {
	if d.renamed {
		d.renamed = false
		return nil
	}
	return d.FS.SyncDir(name)
}

type brokenFile struct {
	vfs.File
	d *brokenDisk
}

func (f *brokenFile) Sync() error {
	if has(f.Name(), f.d.skipSync) {
		return nil
	}
	err := f.File.Sync()
	if has(f.Name(), f.d.ignoreSync) && !errors.Is(err, errPower) {
		return nil
	}
	return err
}

// TestMutantsAreFound proves that the simulation finds bugs.
func TestMutantsAreFound(t *testing.T) {
	mutant.SkipUnlessAsked(t, "../../../..", mutants)
	binary, err := mutant.Build(t.TempDir(), "../../../..", "tests/faults/cores/quorum", mutants)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-test.run=^TestQuorumSurvivesFaults$", "-test.v", "-until-failure", fmt.Sprint("-seeds=", mutantSeeds), fmt.Sprint("-seed=", *seed)}
	for _, m := range mutants {
		if *oneMutant != "" && *oneMutant != m.Name {
			continue
		}
		out, failed, err := mutant.Run(binary, m.Name, args...)
		switch {
		case err != nil:
			t.Errorf("%s: %v\n%s", m.Name, err, out)
		case !failed:
			t.Errorf("%s: not found in %d seeds", m.Name, mutantSeeds)
		case *seed != 0:
			t.Log(out)
		default:
			t.Logf("%-48s %s", m.Name, finding(out))
		}
	}
}

// finding returns the line of a test's output that names the seed and the violated invariant.
func finding(out string) string {
	_, rest, _ := strings.Cut(out, ": seed ")
	line, _, _ := strings.Cut(rest, "\n")
	return "seed " + line
}

// TestBrokenDisksAreFound proves that the simulation finds missing and ignored flushes.
func TestBrokenDisksAreFound(t *testing.T) {
	slow.Test(t, "it runs hundreds of seeds")
	for _, m := range brokenDisks {
		var why atomic.Value
		each(mutantSeeds, func(s uint64) bool {
			_, err := Run(Config{Seed: s, Disk: m.disk})
			if err != nil {
				why.Store(err.Error())
			}
			return err == nil
		})
		if why.Load() == nil {
			t.Errorf("%s: not found in %d seeds", m.name, mutantSeeds)
			continue
		}
		t.Logf("%-48s %v", m.name, why.Load())
	}
}
