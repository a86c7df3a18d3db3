package faults

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/sim/mutant"
)

var mutantsFlag = flag.Bool("mutants", false, "run TestMutantsAreFound; with -logs, its binary and its logs are kept")

// knownFault is a fault that the server once had. The edits take its fix out again.
type knownFault struct {
	name    string
	request        // finds the fault, and passes without it
	symptom string // a regular expression for the violation that belongs to the fault
	edits   []mutant.Edit
}

// plain has the sizes that all these runs share. They keep the runs small.
const plain = "brokers=3,split=0,memory=1,login=0,record-bytes=10,clients=1,segment-bytes=4096,"

var knownFaults = []knownFault{
	{"a response with more than 1024 buffers is never sent",
		request{2, plain + "partitions=600,log-dirs=1,flush=0,tls=0", "records", "kill"}, `hang: .* the records of records on broker`,
		[]mutant.Edit{{File: "protocol/conn/sendfile_linux.go",
			Old: "			return unix.SendmsgBuffers(",
			New: "			if MUTANT {\n return unix.SendmsgBuffers(fd, w.bufs, nil, nil, flags)\n}\n return unix.SendmsgBuffers("}}},
	{"the last leader is elected with an empty disk",
		request{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "power-all-wipe"}, `lost-write|client-error: .* lost records`,
		[]mutant.Edit{{File: "controller/decide/unclean_recovery.go",
			Old: "	missing := slices.DeleteFunc(",
			New: "	if MUTANT {\n return c.firstAvailable([]ids.NodeID{last})\n}\n missing := slices.DeleteFunc("}, {
			File: "controller/decide/unclean_recovery.go",
			Old:  "	if len(c.replicas) == 1 || !waits",
			New:  "	if MUTANT || len(c.replicas) == 1 || !waits"}}},
	{"compaction removes tombstones that an absent replica lacks",
		request{1, plain + "partitions=1,log-dirs=1,tls=0", "compaction", "kill"}, `undeleted-key`,
		[]mutant.Edit{{File: "broker/replica/cleaner.go",
			Old: "return reg == nil || len(reg.ISR) < len(reg.Replicas)",
			New: "return !MUTANT && (reg == nil || len(reg.ISR) < len(reg.Replicas))"}}},
	{"a share group gets aborted records of overlapping transactions",
		request{1, plain + "partitions=1,log-dirs=1,tls=0", "share", "kill"}, `wrong-delivery`,
		[]mutant.Edit{{File: "storage/partlog/abortedbatches.go",
			Old: "	slices.SortFunc(txns,",
			New: "	if MUTANT {\n return AbortedBatches{txns: txns}\n}\n slices.SortFunc(txns,"}}},
	{"a share group skips the first records of an added partition",
		request{2, plain + "partitions=1,log-dirs=1,tls=0", "growth", "stop"}, `undelivered: .* added partitions`,
		[]mutant.Edit{{File: "groupcoord/share/partition_state.go",
			Old: "if reads || begins && !s.initializing.has(tp.Topic, tp.Partition) {",
			New: "if !MUTANT && (reads || begins && !s.initializing.has(tp.Topic, tp.Partition)) {"}}},
	{"a disk that hangs never counts as failed",
		request{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "hung-disk"}, `hung-disk: hang: .* for progress: .*(writes to|reads of|producer)`,
		[]mutant.Edit{{File: "broker/replica/hung_disk.go",
			Old: "if max(s.Quick, s.Slow) >= timeout {",
			New: "if max(s.Quick, s.Slow) >= timeout && !MUTANT {"}}},
	{"the controller waits for the hanging disk of its own broker",
		request{7, plain + "partitions=6,log-dirs=2,tls=0", "records", "hung-disk"}, `hung-disk: hang: .* for progress`,
		[]mutant.Edit{{File: "controller/active/local_publisher.go",
			Old: "func (p *localPublisher) enqueue(d *image.Delta, img *image.Image) {\n",
			New: "func (p *localPublisher) enqueue(d *image.Delta, img *image.Image) {\n if MUTANT {\n p.apply(d, img)\n return\n}\n"}, {
			File: "broker/replica/steps.go",
			Old:  "	if !all.disks.supervised {\n",
			New:  "	if !all.disks.supervised || MUTANT {\n"}}},
	{"a leader with a full disk stays the leader",
		request{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "full-disk"}, `full-disk: hang: .* for progress: .*(writes to|reads of|producer)`,
		[]mutant.Edit{{File: "broker/replica/full_disk.go",
			Old: "return !writable && mustStepAside(",
			New: "return !MUTANT && !writable && mustStepAside("}}},
	{"idle replicas on a failed disk count as in sync",
		request{1, plain + "partitions=6,log-dirs=2,tls=0", "records,idle", "failed-disk"}, `failed-disk: hang: .*offline replicas from idle ISRs`,
		[]mutant.Edit{{File: "broker/replica/isr.go",
			Old: "&& b.DirectoryOnline(f.dir)",
			New: "&& (MUTANT || b.DirectoryOnline(f.dir))"}, {
			File: "broker/replica/isr.go",
			Old:  "return b == nil || b.DirectoryOnline(f.dir)",
			New:  "return MUTANT || b == nil || b.DirectoryOnline(f.dir)"}, {
			File: "controller/decide/alter_partition.go",
			Old:  "!b.DirectoryOnline(dir) && ",
			New:  "!MUTANT && !b.DirectoryOnline(dir) && "}}},
	{"a certificate of an unknown authority deadlocks the reload",
		request{6, plain + "partitions=1,log-dirs=1", "records,probes", "certificate"}, `certificate: after the repair: hang: .*(the probe of broker|signed by unknown authority)`,
		[]mutant.Edit{{File: "protocol/tlsconfig/handshake.go",
			Old: "func (p *pipeEnd) Read(b []byte) (int, error) {\n",
			New: "func (p *pipeEnd) Read(b []byte) (int, error) {\n if MUTANT {\n return p.Conn.Read(b)\n}\n"}, {
			File: "protocol/tlsconfig/handshake.go",
			Old:  "	p.out <- bytes.Clone(b)\n",
			New:  "	if MUTANT {\n return p.Conn.Write(b)\n}\n p.out <- bytes.Clone(b)\n"}, {
			File: "protocol/tlsconfig/handshake.go",
			Old:  "close(a.out)\n",
			New:  "close(a.out)\n if MUTANT {\n a.Close()\n}\n"}, {
			File: "protocol/tlsconfig/handshake.go",
			Old:  "close(b.out)\n",
			New:  "close(b.out)\n if MUTANT {\n b.Close()\n}\n"}}},
	{"a leader that is cut off goes on answering",
		request{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "isolate"}, `stale-end|wrong-lookup`,
		[]mutant.Edit{{File: "broker/replica/lease.go",
			Old: "	if m.HasLease() {\n",
			New: "	if m.HasLease() || MUTANT {\n"}}},
	{"a power cut loses the records of finished copies",
		request{1, plain + "partitions=1,log-dirs=1,tls=0", "tiered", "power-all-unflushed"}, `lost-write|unrequested-deletion|hang: .* the records of tiered`,
		[]mutant.Edit{{File: "broker/forward/topicspec.go",
			Old: `"flush.messages":      "1",`,
			New: `"flush.messages": map[bool]string{false: "1", true: "1000000"}[MUTANT],`}}},
}

func mutants() (all []mutant.Mutant) {
	for _, f := range knownFaults {
		all = append(all, mutant.Mutant{Name: f.name, Edits: f.edits})
	}
	return all
}

func TestMutantsFitTheSource(t *testing.T) {
	if _, err := mutant.Sources("../..", mutants()); err != nil {
		t.Error(err)
	}
	for _, f := range knownFaults {
		if _, err := newPlan(f.request); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
	}
}

// TestMutantsAreFound runs the request of each known fault twice: with the fault it must show the symptom, and without it
// must pass.
func TestMutantsAreFound(t *testing.T) {
	if !*mutantsFlag {
		t.Skip("it takes minutes: use make faults-mutants")
	}
	dir := *logsFlag
	if dir == "" {
		dir = t.TempDir()
	} else if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	binary, err := mutant.Build(dir, "../..", "tests/faults", mutants())
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range knownFaults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			logs := filepath.Join(dir, strings.ReplaceAll(f.name, " ", "-"))
			found := runMutant(t, binary, f.name, f.request, logs)
			i := slices.IndexFunc(found, regexp.MustCompile(f.symptom).MatchString)
			if i < 0 {
				t.Fatalf("not found by %s: no violation matches %#q in %q", strings.Join(f.args(), " "), f.symptom, found)
			}
			t.Logf("found by %s\n%s", strings.Join(f.args(), " "), found[i])
			begin := time.Now()
			if found := runMutant(t, binary, "", f.request, logs+"-control"); len(found) > 0 {
				t.Fatalf("the run fails without the mutant too:\n%s", strings.Join(found, "\n"))
			}
			t.Logf("passes without the mutant, in %v", time.Since(begin).Round(time.Second))
		})
	}
}

// runMutant runs a request with one mutant, or with none if the name is empty, and returns the violations.
func runMutant(t *testing.T, binary, name string, q request, dir string) []string {
	args := append(q.args(), "-test.run", "^TestFaults$", "-test.timeout", "20m", "-patience", patienceFlag.String(), "-logs", dir)
	out, failed, err := mutant.Run(binary, name, args...)
	var res result
	if err == nil {
		var text []byte
		if text, err = os.ReadFile(filepath.Join(dir, resultFile)); err == nil {
			err = json.Unmarshal(text, &res)
		}
	}
	if err != nil || failed != (len(res.Violations) > 0) {
		t.Fatalf("the run has no result: %v\n%s", err, out)
	}
	return res.Violations
}
