package nodes

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/faults/cores/mutant"
)

var mutantsFlag = flag.Bool("mutants", false, "run TestMutantsAreFound; with -logs, its binary and its logs are kept")

// knownFault is a fault that the server once had. The edits take its fix out again.
type knownFault struct {
	name    string
	search  search
	symptom string // a regular expression for the violation that belongs to the fault
	edits   []mutant.Edit
}

// A search returns n runs in which a fault may show. Runs do not replay exactly, so one is not enough.
type search interface{ requests(n int) []request }

// staged forces the sizes, workloads and faults, for a seed and the following ones.
type staged request

func (s staged) requests(n int) (list []request) {
	for q := request(s); len(list) < n; q.seed++ {
		list = append(list, q)
	}
	return list
}

// drawn takes the seeds from 1 on as they are. To save time, it leaves out large plans, and those that cannot reach the mutant's code.
type drawn func(*plan) bool

func (reaches drawn) requests(n int) (list []request) {
	for q := (request{seed: 1, sizes: "virtual=1"}); len(list) < n; q.seed++ {
		if p, err := newPlan(q); err != nil || len(p.steps) <= 5 && len(p.loads) <= 5 && !p.strikes("quiet") && reaches(&p) {
			list = append(list, q)
		}
	}
	return list
}

// ends reports whether the plan ends with a disaster that has the given mistake.
func (p *plan) ends(mistake string) bool {
	return p.strikes("disaster") && slices.Contains(p.steps[len(p.steps)-1].mistakes, mistake)
}

func (p *plan) strikes(name string) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.name == name })
}

// plain has the sizes that all staged runs share. They keep the runs small.
const plain = "virtual=1,laziness=12,brokers=3,split=0,memory=1,login=0,record-bytes=10,clients=1,segment-bytes=4096,"

var knownFaults = []knownFault{
	{"a response with more than 1024 buffers is never sent",
		staged{2, plain + "virtual=0,partitions=600,log-dirs=1,flush=0,tls=0", "records", "kill"}, `hang: .* the records of records on broker`,
		[]mutant.Edit{{File: "protocol/conn/sendfile_linux.go",
			Old: "			return unix.SendmsgBuffers(",
			New: "			if MUTANT {\n return unix.SendmsgBuffers(fd, w.bufs, nil, nil, flags)\n}\n return unix.SendmsgBuffers("}}},
	{"the last leader is elected with an empty disk",
		staged{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "power-all-wipe"}, `lost-write|client-error: .* lost records`,
		[]mutant.Edit{{File: "controller/decide/unclean_recovery.go",
			Old: "	if c.available(last) && c.neverReports(last) {",
			New: "	if c.available(last) && (MUTANT || c.neverReports(last)) {"}, {
			File: "controller/decide/unclean_recovery.go",
			Old:  "	if len(c.replicas) == 1 || !waits",
			New:  "	if MUTANT || len(c.replicas) == 1 || !waits"}}},
	{"compaction removes tombstones that an absent replica is missing",
		staged{1, plain + "partitions=1,log-dirs=1,tls=0", "compaction", "kill"}, `undeleted-key`,
		[]mutant.Edit{{File: "broker/replica/maintenance.go",
			Old: "return reg == nil || len(reg.ISR) < len(reg.Replicas)",
			New: "return !MUTANT && (reg == nil || len(reg.ISR) < len(reg.Replicas))"}}},
	{"a share group gets aborted records of overlapping transactions",
		staged{1, plain + "partitions=1,log-dirs=1,tls=0", "share", "kill"}, `wrong-delivery`,
		[]mutant.Edit{{File: "storage/partlog/abortedbatches.go",
			Old: "	slices.SortFunc(txns,",
			New: "	if MUTANT {\n return AbortedBatches{txns: txns}\n}\n slices.SortFunc(txns,"}}},
	{"a share group skips the first records of an added partition",
		staged{2, plain + "partitions=1,log-dirs=1,tls=0", "growth", "stop"}, `undelivered: .* added partitions`,
		[]mutant.Edit{{File: "groupcoord/sharemembers/partition_state.go",
			Old: "; !isAdded && !isNew {",
			New: "; MUTANT || !isAdded && !isNew {"}}},
	{"a consumer group skips the first records of an added partition",
		staged{2, plain + "partitions=1,log-dirs=1,tls=0", "growth", "stop"}, `undelivered: .* added partitions`,
		[]mutant.Edit{{File: "groupcoord/first_offsets.go",
			Old: "if !exists || !slices.ContainsFunc(asked.Partitions, hasNoOffset) {",
			New: "if MUTANT || !exists || !slices.ContainsFunc(asked.Partitions, hasNoOffset) {"}}},
	{"a late answer is confirmed, and its job runs again",
		staged{1, plain + "partitions=1,log-dirs=1,tls=0,steps=6,hold=60", "delay", "stop"}, `ignored-answer`,
		[]mutant.Edit{{File: "sharegroup/window/acknowledge.go",
			Old: "		if r.lostBy(member) {\n",
			New: "		if MUTANT && r.lostBy(member) {\n continue\n}\n if r.lostBy(member) {\n"}}},
	{"a disk that hangs does not count as failed",
		staged{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "hung-disk"}, `hung-disk: hang: .* for progress: .*(writes to|reads of|producer)`,
		[]mutant.Edit{{File: "broker/replica/disks/hangs.go",
			Old: "if max(s.Quick, s.Slow) >= timeout {",
			New: "if max(s.Quick, s.Slow) >= timeout && !MUTANT {"}}},
	{"the controller waits for the hanging disk of its own broker",
		staged{7, plain + "partitions=6,log-dirs=2,tls=0", "records", "hung-disk"}, `hung-disk: hang: .* for progress`,
		[]mutant.Edit{{File: "controller/active/local_publisher.go",
			Old: "func (p *localPublisher) enqueue(d *image.Delta, img *image.Image) {\n",
			New: "func (p *localPublisher) enqueue(d *image.Delta, img *image.Image) {\n if MUTANT {\n p.apply(d, img)\n return\n}\n"}, {
			File: "broker/replica/disks/steps.go",
			Old:  "	if !all.disks.opts.Supervised {\n",
			New:  "	if !all.disks.opts.Supervised || MUTANT {\n"}}},
	{"a leader with a full disk stays the leader",
		staged{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "full-disk"}, `full-disk: hang: .* for progress: .*(writes to|reads of|producer)`,
		[]mutant.Edit{{File: "broker/replica/full_disk.go",
			Old: "return !writable && mustStepAside(",
			New: "return !MUTANT && !writable && mustStepAside("}}},
	{"idle replicas on a failed disk count as in sync",
		staged{1, plain + "partitions=6,log-dirs=2,tls=0", "records,idle", "failed-disk"}, `failed-disk: hang: .*offline replicas from idle ISRs`,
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
		staged{6, plain + "partitions=1,log-dirs=1", "records,probes", "certificate"}, `certificate: after the repair: hang: .*(the probe of broker|signed by unknown authority)`,
		[]mutant.Edit{{File: "protocol/security/tlsconfig/handshake.go",
			Old: "func (p *pipeEnd) Read(b []byte) (int, error) {\n",
			New: "func (p *pipeEnd) Read(b []byte) (int, error) {\n if MUTANT {\n return p.Conn.Read(b)\n}\n"}, {
			File: "protocol/security/tlsconfig/handshake.go",
			Old:  "	p.out <- bytes.Clone(b)\n",
			New:  "	if MUTANT {\n return p.Conn.Write(b)\n}\n p.out <- bytes.Clone(b)\n"}, {
			File: "protocol/security/tlsconfig/handshake.go",
			Old:  "close(a.out)\n",
			New:  "close(a.out)\n if MUTANT {\n a.Close()\n}\n"}, {
			File: "protocol/security/tlsconfig/handshake.go",
			Old:  "close(b.out)\n",
			New:  "close(b.out)\n if MUTANT {\n b.Close()\n}\n"}}},
	{"one wrong clock deletes fresh records",
		staged{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "wrong-clock"}, `unrequested-deletion`,
		[]mutant.Edit{{File: "controller/clustertime/agreement.go",
			Old: "	if v.agreed.validAt(at) && abs(",
			New: "	if !MUTANT && v.agreed.validAt(at) && abs("}}},
	{"a leader that is cut off goes on answering",
		staged{1, plain + "partitions=6,log-dirs=1,tls=0", "records", "isolate"}, `stale-end|wrong-lookup`,
		[]mutant.Edit{{File: "broker/replica/leadership.go",
			Old: "	if view.AllLeased(now) {\n",
			New: "	if view.AllLeased(now) || MUTANT {\n"}}},
	{"a power cut loses the records of finished copies",
		staged{1, plain + "partitions=1,log-dirs=1,tls=0", "tiered", "power-all-unflushed"}, `lost-write|unrequested-deletion|hang: .* the records of tiered`,
		[]mutant.Edit{{File: "protocol/configs/topic_spec.go",
			Old: `"flush.messages":      "1",`,
			New: `"flush.messages": map[bool]string{false: "1", true: "1000000"}[MUTANT],`}}},
	{"a power cut shortens a time index, and its last entry counts as the segment's newest record",
		staged{1, plain + "partitions=1,log-dirs=1,tls=0,flush=0", "times", "power-one,restart-each"}, `wrong-search`,
		[]mutant.Edit{{File: "storage/segment/max_timestamp.go",
			Old: "	h := &loaded{",
			New: "	if MUTANT && s.size-from.Position > shortRead {\n s.max = last\n return nil, nil\n}\n h := &loaded{"}, {
			File: "storage/segment/recover.go",
			Old:  "if r.o.NextBase > 0 && s.SaveIndexes(",
			New:  "if !MUTANT && r.o.NextBase > 0 && s.SaveIndexes("}, {
			File: "storage/partlog/flush.go",
			Old:  "l.indexesCut || s != l.segs.active()",
			New:  "l.indexesCut || !MUTANT && s != l.segs.active()"}, {
			File: "storage/partlog/roll.go",
			Old:  "	if compact || endsAtRecoveryPoint {",
			New:  "	if compact || !MUTANT && endsAtRecoveryPoint {"}}},
	{"a late marker ends the next transaction",
		drawn(func(p *plan) bool {
			return p.size.on(oldProtocol) && p.has("transactions") && p.redundant() && !p.strikes("disaster") &&
				slices.ContainsFunc(p.steps, func(s step) bool {
					return s.name == "freeze" && s.long && s.node <= p.size[brokers] && !(s.active && p.size.on(split))
				})
		}), `torn-txn|aborted-read|lost-txn`,
		[]mutant.Edit{{File: "broker/replica/marker_fence.go",
			Old: "	if f.Topic != topic ||",
			New: "	if MUTANT {\n return nil\n}\n if f.Topic != topic ||"}}},
	{"a restart forgets all but the last batch of a producer",
		drawn(func(p *plan) bool {
			return slices.ContainsFunc(p.steps, func(s step) bool { return s.lossy && (s.name == "stop" || s.name == "restart-each") })
		}), `duplicate|OUT_OF_ORDER_SEQUENCE_NUMBER`,
		[]mutant.Edit{{File: "storage/partlog/producerstate.go",
			Old: "err == nil && st.AddRecent(",
			New: "err == nil && !MUTANT && st.AddRecent("}, {
			File: "storage/partlog/retries.go",
			Old:  "		_, info.MayBeRetry = lp.state.Older(b)\n",
			New:  "		_, info.MayBeRetry = lp.state.Older(b)\n info.MayBeRetry = info.MayBeRetry && !MUTANT\n"}}},
	{"an aborted batch makes the next transaction's record look like a retry",
		drawn(func(p *plan) bool {
			return p.has(rdkafkaWorkload) && slices.ContainsFunc(p.steps, func(s step) bool { return s.lossy }) && !p.strikes("disaster")
		}), `(torn|lost)-txn: rdkafka`,
		[]mutant.Edit{{File: "storage/producers/state.go",
			Old: "	if !b.Transactional {\n		return true",
			New: "	if !b.Transactional || MUTANT {\n		return true"}, {
			File: "broker/replica/append.go",
			Old:  "(result.Duplicate || result.MayBeRetry)",
			New:  "(result.Duplicate && !MUTANT || result.MayBeRetry)"}}},
	{"a gap after a refused batch makes the producer begin again",
		drawn(func(p *plan) bool {
			handsOver := func(s step) bool {
				return s.name == "stop" && s.lagging && !s.lossy && !s.active && s.node <= p.size[brokers]
			}
			return p.has(rdkafkaWorkload) && p.redundant() && slices.ContainsFunc(p.steps, handsOver)
		}), `start-again|duplicate: rdkafka`,
		[]mutant.Edit{{File: "broker/replica/append.go",
			Old: "	if isGap(err) &&",
			New: "	if !MUTANT && isGap(err) &&"}}},
	{"an appended batch is called not stored",
		drawn(func(p *plan) bool {
			return p.has(rdkafkaWorkload) && p.redundant() && (p.strikes("stop") || p.strikes("restart-each"))
		}), `false-refusal`,
		[]mutant.Edit{{File: "broker/api/produce_errors.go",
			Old: "	case appended &&",
			New: "	case !MUTANT && appended &&"}}},
	{"a late request vouches for the next one of its connection",
		drawn(func(p *plan) bool {
			stalls := func(s step) bool { return s.name == "freeze" && !s.active && s.node <= p.size[brokers] }
			return p.has(rdkafkaWorkload) && slices.ContainsFunc(p.steps, stalls) && !p.strikes("disaster")
		}), `(torn|lost)-txn: rdkafka|librdkafka.*INVALID_TXN_STATE`,
		[]mutant.Edit{{File: "protocol/conn/late_requests.go",
			Old: "	return Arrival{SentAfter:",
			New: "	if MUTANT {\n c.Conn.sentAfter.Store(sinceEpoch(now))\n}\n return Arrival{SentAfter:"}}},
	{"an empty leader deletes the archive",
		drawn(func(p *plan) bool { return p.hasStore() && (p.ends("wiped-logs") || p.ends("removed-topic")) }), `last-copy: tiered.* was in faults/`,
		[]mutant.Edit{{File: "broker/replica/integrity/doubt.go",
			Old: "	case s.complete:",
			New: "	case s.complete || MUTANT:"}, {
			File: "storage/remote/catalog/decide.go",
			Old:  "garbage = e.Last < r.LogStart ||",
			New:  "garbage = e.Last < r.LogStart || MUTANT && len(r.Epochs) > 0 && r.Epochs[0].Start <= r.LogStart && e.LastEpoch() < r.Epochs[0].Epoch ||"}}},
	{"brokers take new controllers for the old ones and delete their data",
		drawn(func(p *plan) bool { return p.ends("format") }), `last-copy|lost-write`,
		[]mutant.Edit{{File: "controller/raft/conflicts.go",
			Old: "	if !isRequest || m.History == nil {",
			New: "	if MUTANT || !isRequest || m.History == nil {"}, {
			File: "controller/raft/conflicts.go",
			Old:  "	own := c.Committed()\n	if h := m.History",
			New:  "	if MUTANT {\n c.conflicts.resolve()\n return false\n}\n own := c.Committed()\n	if h := m.History"}, {
			File: "storage/logdir/retired/fate.go",
			Old:  "	if d.Fate == Delete || d.Fate == Wait",
			New:  "	if MUTANT && d.Fate != Wait || d.Fate == Delete || d.Fate == Wait"}}},
	{"a mirror commits offsets before their results are copied",
		staged{11, "", mirrorWorkload, ""}, `skipped-result`,
		[]mutant.Edit{{File: "tools/transfer/mirror/round_wait.go",
			Old: "if at.completeAt.After(r.time) &&",
			New: "if MUTANT && m.step == \"\" || at.completeAt.After(r.time) &&"}}},
	{"a mirror leaves a new group without offsets while a round waits",
		staged{1, "", mirrorWorkload, ""}, `skipped-record`,
		[]mutant.Edit{{File: "tools/transfer/mirror/rounds.go",
			Old: "if time.Now().After(earlyAt) {",
			New: "if !MUTANT && time.Now().After(earlyAt) {"}}},
	{"a mirror copies to the source of an unfinished switch",
		staged{2, "", mirrorWorkload, ""}, `doubled-result|wrong-offsets|false-stop`,
		[]mutant.Edit{{File: "tools/transfer/mirror/survey.go",
			Old: "	case s.isFenced(p):",
			New: "	case !MUTANT && s.isFenced(p):"}}},
	{"demote saves only its first topic",
		staged{11, "", mirrorWorkload, ""}, `unsaved`,
		[]mutant.Edit{{File: "tools/transfer/mirror/demote.go",
			Old: "d.Save(ctx, namesOf(replaced))",
			New: "d.Save(ctx, namesOf(map[bool][]*pair{false: replaced, true: replaced[:1]}[MUTANT]))"}}},
}

func mutants() (all []mutant.Mutant) {
	for _, f := range knownFaults {
		all = append(all, mutant.Mutant{Name: f.name, Edits: f.edits})
	}
	return all
}

func TestMutantsFitTheSource(t *testing.T) {
	if _, err := mutant.Sources("../../..", mutants()); err != nil {
		t.Error(err)
	}
	for _, f := range knownFaults {
		if _, err := newPlan(f.search.requests(1)[0]); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
	}
}

// TestMutantsAreFound runs the requests of each known fault until one shows the symptom. Without the fault, that request must pass.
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
	binary, err := mutant.Build(dir, "../../..", "tests/faults/nodes", mutants(), "synctests", "disable_grpc_modules", "grpcnotrace")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range knownFaults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			logs := filepath.Join(dir, strings.ReplaceAll(f.name, " ", "-"))
			for n, q := range f.search.requests(50) {
				found := runMutant(binary, f.name, q, logs)
				i := slices.IndexFunc(found, regexp.MustCompile(f.symptom).MatchString)
				if i < 0 {
					t.Logf("seed %d has no such violation: %.200q", q.seed, found[:min(len(found), 2)])
					continue
				}
				t.Logf("found in run %d, by %s\n%s", n+1, strings.Join(q.args(), " "), found[i])
				if found := runMutant(binary, "", q, logs+"-control"); len(found) > 0 {
					t.Fatalf("the run fails without the mutant too:\n%s", strings.Join(found, "\n"))
				}
				return
			}
			t.Fatalf("no violation matches %#q", f.symptom)
		})
	}
}

// runMutant runs a request with one mutant, or with none if the name is empty, and returns the violations.
func runMutant(binary, name string, q request, dir string) []string {
	args := append(q.args(), "-test.run", "^TestFaults$", "-test.timeout", "20m", "-patience", patienceFlag.String(), "-logs", dir)
	out, failed, err := mutant.Run(binary, name, args...)
	var res result
	if err == nil {
		var text []byte
		if text, err = os.ReadFile(filepath.Join(dir, resultFile)); err == nil {
			err = json.Unmarshal(text, &res)
		}
	}
	if err != nil || failed != (len(res.Violations) > 0) { // a mutant may also make a node panic
		return []string{fmt.Sprintf("the run has no result: %v\n%s", err, out)}
	}
	return res.Violations
}
