package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/scripts"
)

// scripts compares the output of the followed release's scripts. Each call runs with Kafka's own script against gregor
// and against Apache Kafka. If gregor replaces the script, gregor also runs it, called by the name of the
// script.
func (s *suite) scripts() {
	if s.home == "" {
		s.skip("scripts/", "Apache Kafka's tools could not be fetched", len(scriptTests)+2)
		return
	}
	s.run("scripts/options", scriptOptions)
	s.run("scripts/kafka-streams-groups", streamsScript)
	if !slices.ContainsFunc(scriptTests, func(x scriptTest) bool { return s.filter.selects("scripts/" + x.script) }) {
		return
	}
	ours, kafka := &scriptServer{sw: atFollowedLevels(s.ours), programs: []string{"xk", "xg"}}, &scriptServer{programs: []string{"xk"}}
	defer ours.close()
	defer kafka.close()
	for _, x := range scriptTests {
		s.run("scripts/"+x.script, func(t *c) {
			t.useFollowed()
			kafka.sw = t.home.Software("1G") // after some 200 calls, a heap of 256 MB is full
			if *against == "apache" {
				ours.sw = kafka.sw
			}
			t.both(ours, kafka, func(s *scriptServer) { s.start(t.suite) })
			t.sameScripts(ours, kafka, x)
		})
	}
}

// atFollowedLevels returns software that formats its folders with the feature levels of the followed release.
func atFollowedLevels(sw node.Software) node.Software { return formattingAt(apache.Followed, sw) }

func formattingAt(release string, sw node.Software) node.Software {
	format := sw.Format
	sw.Format = func(config, clusterID string, args ...string) *exec.Cmd {
		return format(config, clusterID, append(args, "--release-version", release)...)
	}
	return sw
}

func (t *c) sameScripts(ours, kafka *scriptServer, x scriptTest) {
	differ := 0
	for _, call := range x.calls {
		if !t.sameScript(ours, kafka, x.script, call) {
			differ++
		}
	}
	if differ > 0 {
		t.fatalf("%d of %d calls differ", differ, len(x.calls))
	}
}

// both calls a function with checks for both servers at the same time.
func (t *c) both(ours, kafka *scriptServer, f func(*scriptServer)) {
	var wg sync.WaitGroup
	var passed [2]bool
	for i, s := range []*scriptServer{ours, kafka} {
		wg.Go(func() { passed[i] = s.passes(func() { f(s) }) })
	}
	wg.Wait()
	for _, s := range []*scriptServer{ours, kafka} {
		t.log, s.log = append(t.log, s.log...), nil
	}
	if !passed[0] || !passed[1] {
		panic(failure{})
	}
}

// printed is what a script printed, in a form that can be compared.
type printed struct {
	text   string
	failed bool // the exit code was not 0
}

func (p printed) String() string { return fmt.Sprintf("(failed: %v):\n%s", p.failed, p.text) }

// sameScript runs a call with all programs, and reports whether they print the same and have the same
// exit code.
func (t *c) sameScript(ours, kafka *scriptServer, script string, call scriptCall) bool {
	if first, rest, _ := strings.Cut(call.args, " "); t.home.Class(first+".sh") != "" {
		script, call.args = first, rest
	}
	var reference, withOurServer, byName printed
	t.both(ours, kafka, func(s *scriptServer) {
		if s == kafka {
			reference = s.runKafkas(script, call)
			s.awaitMetadata()
			return
		}
		withOurServer = s.runKafkas(script, call)
		byName = withOurServer
		if scripts.Find(script) != nil {
			byName = s.runByName(script, call)
		}
	})
	if withOurServer != reference {
		t.log = append(t.log, "$ "+script+" "+call.args, "with Apache Kafka "+reference.String(), "with "+ours.sw.Name+" "+withOurServer.String())
	}
	expected := withOurServer
	if scripts.Find(script) != nil && isRejectedReset(call, withOurServer) {
		expected.failed = true
	}
	if byName != expected {
		t.log = append(t.log, "$ "+script+" "+call.args, "Kafka's script "+withOurServer.String(), "gregor called by its name "+byName.String())
	}
	return reference == withOurServer && byName == expected
}

// isRejectedReset reports whether a script has printed an error instead of changing offsets. Only gregor's then exits with 1.
func isRejectedReset(call scriptCall, p printed) bool {
	return strings.Contains(call.args, "--reset-offsets") && strings.Contains(call.args, "--execute") && strings.Contains(p.text, "Error: ")
}

// arguments returns the arguments of a call.
func (s *scriptServer) arguments(who, script string, call scriptCall) []string {
	words := append(strings.Fields(strings.NewReplacer("WHO", who, "DIR", s.srv.Dir(), "SERVER", s.srv.Addr(), "CONTROLLER", s.srv.Controller()).Replace(call.args)), longer[script+".sh"]...)
	if localScripts[script] || strings.Contains(call.args, "SERVER") || strings.Contains(call.args, "CONTROLLER") {
		return words
	}
	return append([]string{"--bootstrap-server", s.srv.Addr()}, words...)
}

// runKafkas runs a call with Kafka's own script.
func (s *scriptServer) runKafkas(script string, call scriptCall) printed {
	if strings.HasPrefix(script, "kafka-verifiable-") { // these scripts call System.exit, which would end the JVM
		text, err := s.exec(s.command(script+".sh", s.arguments("xk", script, call)...), call.stdin)
		return printed{s.comparable(script, text), err != nil}
	}
	text, failed, err := s.tool.run(append([]string{s.home.Class(script + ".sh"), base64.StdEncoding.EncodeToString([]byte(call.stdin))}, s.arguments("xk", script, call)...)...)
	if err != nil {
		s.tool.end()
		s.tool = nil
	}
	s.check(err)
	return printed{s.comparable(script, text), failed}
}

// runByName runs a call with gregor, which is called by the name of the script.
func (s *scriptServer) runByName(script string, call scriptCall) printed {
	link := filepath.Join(s.srv.Dir(), script+".sh")
	if err := os.Symlink(s.gregorBinary(), link); !errors.Is(err, os.ErrExist) {
		s.check(err)
	}
	cmd := exec.Command(link, s.arguments("xg", script, call)...)
	cmd.Stdin = strings.NewReader(call.stdin)
	b, err := cmd.CombinedOutput()
	if _, ended := err.(*exec.ExitError); err != nil && !ended {
		s.fatalf("%v", err)
	}
	return printed{s.comparable(script, string(b)), err != nil}
}

// gregorBinary returns the absolute path of gregor, even if the cases run against Apache Kafka.
func (t *c) gregorBinary() string {
	path, err := filepath.Abs(t.gregor())
	t.check(err)
	return path
}
