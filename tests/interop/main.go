// Command interop tests gregor with the programs that people use: Apache Kafka's command-line tools,
// kcat, and six client libraries with five codecs each. It also runs applications such as Flink through
// faults (apps.go), and clusters of gregor and Apache Kafka together.
//
//	go run ./tests/interop                  everything, against bin/gregor
//	go run ./tests/interop -against apache  the same cases against Apache Kafka, to test the cases
//	go run ./tests/interop -run 'configs'   the cases whose name matches
//	go run ./tests/interop -skip '^roll/'   all but the cases whose name matches
//
// The command installs the tools that it needs below .cache (see tests/rig/apache, tests/rig/clients). If a
// tool is missing, the command prints the tool's name and skips the cases that need the tool. The last
// line of the output is "N passed, N failed, N skipped"; the exit code is 1 if a case failed or no case
// ran. If the variable CI is set, a missing tool or a skipped case is a failure too.
//
// Failed cases run once more at the end, because a busy machine or a package registry can exceed a time
// limit. There is no second attempt if acknowledged data was lost or changed, or if the server ended.
//
// Cases run one after another. Most of them share one server and use their own topics and groups. They
// check the output of the tools, not only the exit code.
//
// The cases apps/ need root and cgroups. Their nodes come from gregor init, and run with 256 MiB and the system-call
// filter of the systemd unit.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/twin"
)

var (
	against = flag.String("against", "gregor", "gregor, or apache to test the cases themselves")
	only    = flag.String("run", "", "run the cases whose name matches this regular expression")
	except  = flag.String("skip", "", "leave out the cases whose name matches this regular expression")
	binary  = flag.String("binary", "", "gregor's binary (default bin/gregor)")
	record  = flag.Bool("record", false, "only write what Apache Kafka makes into testdata: its answers (tests/twin, tests/twin/wire) a directory (storage/check), what it assigns (groupcoord/assignor); -run chooses answers, cluster, guests, logins, tokens, delegation, streams, directory or assignors")
	keys    = flag.String("keys", "", "with -record: replace only the answers to requests whose name matches this regular expression")
	seeds   = flag.Int("seeds", 1, "runs of each program under gregor chaos")
	count   = flag.Int("records", 100_000, "records of each client round trip")
)

func main() {
	flag.Parse()
	node.CloseOnInterrupt()
	root, err := node.Root()
	if err != nil {
		fatal(err)
	}
	s := &suite{root: root, cache: filepath.Join(root, ".cache"), filter: filter{only: regexp.MustCompile(*only)}, results: map[string]result{}}
	if *except != "" {
		s.filter.except = regexp.MustCompile(*except)
	}
	underCI := os.Getenv("CI") != ""
	if m := apache.Missing(); m != "" && underCI {
		fatal(errors.New(m + " is not installed, and Apache Kafka needs it"))
	} else if m != "" {
		fmt.Printf("missing: %s, so nothing of Apache Kafka can run: all but kcat and the non-Java clients is skipped\n", m)
	} else if s.home, err = apache.Fetch(s.cache); err != nil {
		fatal(err)
	} else if err = s.home.ArchiveClasses(); err != nil {
		fatal(err)
	}
	if *record {
		if err := s.record(); err != nil {
			fatal(err)
		}
		return
	}
	srv, err := s.start()
	if err != nil {
		fatal(err)
	}
	s.srv = srv
	s.all()
	if names := s.with(failed); len(names) > 0 {
		s.closeServer(true)
		if s.srv, err = s.start(); err != nil {
			fatal(err)
		}
		s.repeat(names)
	}
	bad := len(s.with(failed)) + len(s.with(lost))
	s.closeServer(bad > 0)
	fmt.Printf("\n%d passed, %d failed, %d skipped\n", len(s.with(passed)), bad, s.skipped)
	if bad > 0 || len(s.results) == 0 || underCI && s.skipped > 0 {
		os.Exit(1)
	}
}

// record writes the selected testdata. The responses are those of the release that gregor follows.
func (s *suite) record() (err error) {
	followed := *s
	if followed.home, err = apache.FetchRelease(s.cache, apache.Followed); err != nil {
		return err
	}
	for name, write := range map[string]func() error{
		"answers":    followed.recordKafka,
		"cluster":    followed.recordCluster,
		"guests":     followed.recordAccess("guests", twin.AskAsGuests),
		"logins":     followed.recordAccess("logins", twin.AskLogins),
		"tokens":     followed.recordAccess("tokens", twin.AskTokens),
		"delegation": followed.recordAccess("delegation", twin.AskDelegationTokens),
		"streams":    followed.recordAccess("streams", twin.AskStreams),
		"folder":     s.goldenFolder,
		"assignors":  s.recordAssignors,
	} {
		if !s.filter.selects(name) {
			continue
		}
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}

// filter selects cases by their names. The field except may be nil.
type filter struct{ only, except *regexp.Regexp }

func (f filter) selects(name string) bool {
	return f.only.MatchString(name) && (f.except == nil || !f.except.MatchString(name))
}

func (s *suite) start() (*node.Server, error) {
	sw := node.Gregor(s.gregor())
	sw.Ready = waitLimit // a broker may have to wait for the JVMs of its controllers
	s.ours = sw
	if *against == "apache" {
		s.ours = s.home.Light()
		return node.Run(s.home.Software("1G"), nil)
	}
	return node.Run(sw, map[string]string{"gregor.http.listener": "127.0.0.1:0"})
}

// all runs every case. No case depends on an earlier case.
func (s *suite) all() {
	s.tools()
	s.scripts()
	s.kcat()
	s.examples()
	s.chaos()
	s.applications()
	s.firstYear()
	s.controller()
	s.features()
	s.dynamicConfigs()
	s.jmxExporter()
	s.mixed()
	s.tls()
	s.groups()
	s.shareStates()
	s.shareGroups()
	s.queues()
	s.assignors()
	s.avro()
	s.logs()
	s.quorum()
	s.replication()
	s.rolls()
	s.run("upgrade/last-release", upgradeAndBack)
	s.mirrors()
	s.apply()
	s.webConsole()
	s.networks()
	s.login()
	s.dirs()
	s.transactions()
	s.streamsGroups()
	s.schemaRegistry()
	s.objectStores()
	s.tieredStorage()
	s.roundTrips()
	s.cluster()
	s.access()
	s.twin()
}

// repeat runs cases a second time, together with the cases that they need.
func (s *suite) repeat(names []string) {
	fmt.Printf("\nrun again: %s\n", strings.Join(names, ", "))
	var patterns []string
	for _, name := range names {
		pattern := "^" + regexp.QuoteMeta(name) + "$"
		for _, group := range []string{"client/", "kcat/", "twin/"} { // the first cases of these groups prepare the others
			if strings.HasPrefix(name, group) {
				if group == "client/" { // other clients may not be selected, and their installation takes minutes
					group += strings.Split(name, "/")[1]
				}
				pattern = "^" + group
				delete(s.results, name) // the whole group runs again, perhaps without this case: client/kafkajs exists only after a failed installation
			}
		}
		patterns = append(patterns, pattern)
	}
	s.filter.only = regexp.MustCompile(strings.Join(patterns, "|"))
	s.all()
}

// with returns the sorted names of the cases that have a result.
func (s *suite) with(r result) (names []string) {
	for name, of := range s.results {
		if of == r {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// closeServer stops the server that most cases share. The parameter `keep` says whether its folder
// remains.
func (s *suite) closeServer(keep bool) {
	if keep {
		s.srv.Keep()
		fmt.Printf("kept: %s\n", s.srv.Dir())
	}
	s.srv.Close()
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, "interop:", err)
	fmt.Printf("\n0 passed, 1 failed, 0 skipped\n")
	os.Exit(1)
}

// suite holds the data that all cases share, and their results.
type suite struct {
	root, cache string
	home        apache.Home
	ours        node.Software // the software under test
	srv         *node.Server
	filter      filter
	results     map[string]result // by the name of the case
	skipped     int
}

// result is the result of one case.
type result string

const (
	passed result = "PASS"
	failed result = "FAIL"
	lost   result = "LOST" // the failure is too severe for a second attempt
)

// c is one running case. The first failed check ends the case.
type c struct {
	*suite
	srv  *node.Server // the server that tools and clients connect to; by default the server of the suite
	name string
	log  []string
	lost bool // acknowledged data was lost or changed

	clientOptions []kgo.Opt // for a server that needs TLS or a login
}

type failure struct{}

func (t *c) fatalf(format string, args ...any) {
	t.log = append(t.log, fmt.Sprintf(format, args...))
	panic(failure{})
}

// lostData ends the case because acknowledged data was lost, repeated or changed. The case gets no
// second attempt.
func (t *c) lostData(format string, args ...any) {
	t.lost = true
	t.fatalf(format, args...)
}

func (t *c) check(err error) {
	if err != nil {
		t.fatalf("%v", err)
	}
}

// passes calls a function with checks, and reports whether all of them succeeded.
func (t *c) passes(f func()) (ok bool) {
	defer func() {
		if r := recover(); r != nil {
			if _, is := r.(failure); !is {
				panic(r)
			}
		}
	}()
	f()
	return true
}

// waitLimit is the longest time for which a case waits for an expected change. It is long because JVMs
// are slow on a busy machine.
const waitLimit = 3 * time.Minute

// soon calls a function with checks again and again until all of them succeed. It is for effects that
// follow shortly after a response, such as the new metadata of other nodes.
func (t *c) soon(f func()) {
	logged := len(t.log)
	for end := time.Now().Add(waitLimit); !t.passes(f); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			panic(failure{})
		}
		t.log, t.lost = t.log[:logged], false
	}
}

// run runs one case and prints its result. If the case failed, run also prints the log of the case.
func (s *suite) run(name string, f func(t *c)) {
	if !s.filter.selects(name) {
		return
	}
	t, start := &c{suite: s, srv: s.srv, name: name}, time.Now()
	r := passed
	if !t.passes(func() { f(t) }) {
		r = failed
	}
	if !s.srv.Alive() {
		t.log = append(t.log, "the server has ended. Its output:\n"+s.srv.Output())
		r = lost
	}
	if t.lost || s.results[name] == lost {
		r = lost
	}
	s.results[name] = r
	fmt.Printf("--- %s: %s (%.2fs)\n", r, name, time.Since(start).Seconds())
	if r != passed {
		for _, l := range t.log {
			fmt.Println("    " + l)
		}
	}
}

// skip counts n cases that this machine cannot run.
func (s *suite) skip(name, why string, n int) {
	if !s.filter.selects(name) {
		return
	}
	s.skipped += n
	fmt.Printf("--- SKIP: %s (%d cases): %s\n", name, n, why)
}

// needKcat installs kcat if it is missing.
func needKcat() error {
	if _, err := exec.LookPath("kcat"); err == nil {
		return nil
	}
	if err := clients.AptInstall("kcat"); err != nil {
		return clients.Missing{Tool: "kcat", Why: err.Error()}
	}
	return nil
}
