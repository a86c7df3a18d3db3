package main

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

var logMiB = flag.Int64("log-mib", 256, "MiB of payload in the directories that change hands")

// logs runs gregor and Apache Kafka on the same folder. Each must serve, check, dump
// and clean what the other wrote.
func (s *suite) logs() {
	if s.home == "" {
		s.skip("log/", "Apache Kafka could not be fetched", 3)
		return
	}
	s.run("log/a-folder-of-theirs-changes-hands", theirFolder)
	s.run("log/a-folder-of-ours-changes-hands", ourFolder)
	s.run("log/compaction-is-theirs", compaction)
}

func (t *c) mix(bytes int64, segment int) *mix {
	return &mix{cluster: t.cluster(), seed: testseed.Get(), began: time.Now().UnixMilli(), bytes: bytes, segment: segment}
}

// theirFolder runs Apache Kafka and gregor in turn on one folder, beginning and ending with Apache
// Kafka. Each server writes to the folder. At first the servers are stopped with SIGTERM, later with
// SIGKILL.
func theirFolder(t *c) {
	m := t.mix(*logMiB<<20*3/4, 8<<20) // the number of bytes of the first write, and the segment size; later writes are smaller
	defer m.end()
	m.log = append(m.log, fmt.Sprintf("seed %d", m.seed))
	apache := m.home.Light()
	n := m.single(apache)
	m.topics()
	m.wave(true)
	m.settle(n)
	m.pass(n, m.ours, m.stop, "written by Apache Kafka, served by us:")
	m.bytes /= 6
	m.wave(false)
	m.settle(n)
	m.pass(n, apache, m.stop, "written by us, served by Apache Kafka:")
	m.wave(true)
	m.settle(n)
	m.pass(n, m.ours, m.kill, "written by Apache Kafka and killed, served by us:")
	m.wave(false)
	m.settle(n)
	m.pass(n, apache, m.kill, "written by us and killed, served by Apache Kafka:")
	m.stop(n)
	m.accepted(n)
}

// ourFolder runs gregor and Apache Kafka in turn on one folder, like theirFolder. But here gregor
// formats and fills the folder first.
func ourFolder(t *c) {
	m := t.mix(*logMiB<<20/4, 4<<20)
	defer m.end()
	m.log = append(m.log, fmt.Sprintf("seed %d", m.seed))
	apache := m.home.Light()
	n := m.single(m.ours)
	m.topics()
	m.wave(false)
	m.settle(n)
	m.pass(n, apache, m.stop, "written by us, served by Apache Kafka:")
	m.wave(true)
	m.settle(n)
	m.pass(n, m.ours, m.stop, "written by Apache Kafka, served by us:")
	m.stop(n)
	m.accepted(n)
}

// kill ends a node with SIGKILL.
func (k *cluster) kill(s *node.Server) { k.check(s.Kill()) }

// pass stops the server, starts the other software on its folder, and compares what clients see before
// and after.
func (m *mix) pass(n *node.Server, to node.Software, stop func(*node.Server), when string) {
	before := m.observe()
	stop(n)
	m.accepted(n)
	n.Become(to)
	m.check(n.Start())
	m.same(before, m.observe(), when)
}

// accepted uses gregor's tools to check the folder of a stopped server. If gregor wrote the folder,
// accepted also uses Kafka's tools.
func (m *mix) accepted(n *node.Server) {
	m.wants(m.own("check", n.LogDir()), `^nothing is (wrong|damaged)`)
	m.verify(exec.Command(m.gregor(), "dump", "-o", "json", n.LogDir()))
	few, err := filepath.Glob(filepath.Join(n.LogDir(), "__*-0")) // only the internal topics, whose records the next command decodes
	m.check(err)
	m.verify(exec.Command(m.gregor(), append([]string{"dump", "-o", "json", "--records"}, few...)...))
	if n.Name() == m.ours.Name {
		m.dumpLog(n)
	}
}

// own runs a gregor command, whose exit code must be 0.
func (m *mix) own(args ...string) string {
	cmd := exec.Command(m.gregor(), args...)
	out, err := m.exec(cmd, "")
	if err != nil {
		m.fatalf("gregor %s: %v", strings.Join(args, " "), err)
	}
	return out
}

// gregor returns the path of the gregor binary, even if the cases run against Apache Kafka.
func (s *suite) gregor() string {
	if *binary != "" {
		return *binary
	}
	return filepath.Join(s.root, "bin", "gregor")
}

// dumpLog lets kafka-dump-log.sh verify every file that the script can read, including the files of
// the internal topics and of the metadata log.
func (m *mix) dumpLog(n *node.Server) {
	files := map[string][]string{}
	m.check(filepath.WalkDir(n.LogDir(), func(p string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !padding(p) {
			files[filepath.Ext(p)] = append(files[filepath.Ext(p)], p)
		}
		return err
	}))
	run := func(exts []string, args ...string) {
		var all []string
		for _, e := range exts {
			all = append(all, files[e]...)
		}
		if len(all) > 0 {
			m.verify(m.home.Tool("kafka-dump-log.sh", append(args, "--files", strings.Join(all, ","))...))
		}
	}
	run([]string{".log", ".timeindex", ".txnindex", ".snapshot", ".index", ".checkpoint"})
	run([]string{".index"}, "--index-sanity-check")
	run([]string{".index"}, "--verify-index-only")
}

// padding reports whether an index contains only zeros. Apache Kafka reserves space for an index by
// filling it with zeros. If Apache Kafka is killed, the zeros remain in the file, and
// kafka-dump-log.sh would read the first zeros as an entry.
func padding(name string) bool {
	if !strings.HasSuffix(name, "index") {
		return false
	}
	b, err := os.ReadFile(name)
	return err == nil && len(b) > 0 && len(bytes.TrimLeft(b, "\x00")) == 0
}

// complaint matches the lines of a dump that report damage. One kind of mismatch is allowed. If
// compaction has removed all records of a batch, Kafka's tool reports a mismatch with timestamp -1 for
// the batch's entry in the time index. The tool also reports this for files that Kafka has written.
var complaint = regexp.MustCompile(`(?i)isvalid: false|mismatches in|log timestamp: \d|could not|corrupt|unable|out of order|exception|"kind":"damage"|"undecoded":`)

// verify runs a dump and searches its long output while it is printed.
func (m *mix) verify(cmd *exec.Cmd) {
	out, err := cmd.StdoutPipe()
	m.check(err)
	cmd.Stderr = cmd.Stdout
	m.check(cmd.Start())
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	var bad []string
	for lines.Scan() {
		if complaint.MatchString(lines.Text()) && len(bad) < 20 {
			bad = append(bad, clip(lines.Text()))
		}
	}
	if err := errors.Join(lines.Err(), cmd.Wait()); err != nil || len(bad) > 0 {
		m.fatalf("%s: %v\n%s", clip(strings.Join(cmd.Args, " ")), err, strings.Join(bad, "\n"))
	}
}
