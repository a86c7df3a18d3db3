package replication

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/faults/cores/mutant"
)

// mutants are bugs of replication that other systems had.
var mutants = []mutant.Mutant{
	{Name: "acknowledged before the followers have it", Edits: []mutant.Edit{{
		File: "broker/replica/high_watermark.go",
		Old:  "if f := &c.followers[i]; f.end < hw &&",
		New:  "if f := &c.followers[i]; !MUTANT && f.end < hw &&"}}},
	{Name: "committed before the leader's flush", Edits: []mutant.Edit{{
		File: "broker/replica/high_watermark.go",
		Old:  "	hw := c.storedEnd()\n",
		New:  "	hw := c.storedEnd()\n	if MUTANT {\n		hw = c.logEnd\n	}\n"}}},
	{Name: "a follower fetches before its flush", Edits: []mutant.Edit{{
		File: "broker/replica/flush.go",
		Old:  "	m.opts.Tasks.Sleep(m.workers.stop, done, 0)\n",
		New:  "	if MUTANT {\n		return true\n	}\n	m.opts.Tasks.Sleep(m.workers.stop, done, 0)\n"}}},
	{Name: "no comparison of leader epochs", Edits: []mutant.Edit{{ // before KIP-101
		File: "broker/replica/read.go",
		Old:  "if o.LastFetchedEpoch != ids.NoEpoch {",
		New:  "if o.LastFetchedEpoch != ids.NoEpoch && !MUTANT {"}}},
	{Name: "a follower joins the ISR too early", Edits: []mutant.Edit{{ // KAFKA-7128
		File: "broker/replica/isr.go",
		Old:  "f.end >= c.highWatermark && f.end >= c.epochStart &&",
		New:  "(MUTANT || f.end >= c.highWatermark && f.end >= c.epochStart) &&"}}},
	{Name: "any replica may lead", Edits: []mutant.Edit{{
		File: "controller/decide/partition_change.go",
		Old:  "	if leader == ids.NoNode && c.election == unclean {\n",
		New:  "	if leader == ids.NoNode && (c.election == unclean || MUTANT) {\n"}}},
	{Name: "followers keep no producer state", Edits: []mutant.Edit{{ // a retry after a leader change is then stored twice
		File: "storage/partlog/producerstate.go",
		Old:  "	if h.ProducerID < 0 {\n",
		New:  "	if h.ProducerID < 0 || MUTANT && pb == nil {\n"}}},
	{Name: "one-shot truncation", Edits: []mutant.Edit{{ // before KIP-279
		File: "broker/replica/follower_log.go",
		Old:  "own.Offset != ids.NoOffset && own.Epoch != ids.NoEpoch {",
		New:  "own.Offset != ids.NoOffset && own.Epoch != ids.NoEpoch && !MUTANT {"}, {
		File: "broker/replica/follower_log.go",
		Old:  "		if p.m.opts.Monotonic()-p.readAt.Load() < consumerActiveMs {\n",
		New:  "		if MUTANT && g.wakeAll {\n			at.lastEpoch = ids.NoEpoch\n		}\n		if p.m.opts.Monotonic()-p.readAt.Load() < consumerActiveMs {\n"}}},
	{Name: "an unclean shutdown keeps a broker eligible", Edits: []mutant.Edit{{ // KIP-966
		File: "controller/decide/fence_broker.go",
		Old:  "	if !clean {\n",
		New:  "	if !clean && !MUTANT {\n"}}},
	{Name: "the last leader leads again after a crash", Edits: []mutant.Edit{{ // Apache Kafka 4
		File: "controller/decide/unclean_recovery.go",
		Old:  "	last, leader := c.lastLeader(), c.longestLog(c.replicas)\n",
		New:  "	last, leader := c.lastLeader(), c.longestLog(c.replicas)\n	if MUTANT && c.available(last) {\n		return last\n	}\n"}}},
	{Name: "a stale broker epoch joins the ISR", Edits: []mutant.Edit{{ // before KIP-903
		File: "controller/decide/alter_partition.go",
		Old:  "m.BrokerEpoch != anyEpoch && m.BrokerEpoch != b.Epoch {",
		New:  "m.BrokerEpoch != anyEpoch && m.BrokerEpoch != b.Epoch && !MUTANT {"}}},
	{Name: "DeleteRecords does not wait for the followers", Edits: []mutant.Edit{{
		File: "broker/replica/delete_records.go",
		Old:  "	wait := p.core.role.leads && ",
		New:  "	wait := !MUTANT && p.core.role.leads && "}}},
	{Name: "followers delete records without a request", Edits: []mutant.Edit{{
		File: "broker/replica/follower_log.go",
		Old:  "		if start := min(logStart, p.core.highWatermark); start > log.StartOffset() {\n",
		New:  "		start := min(logStart, p.core.highWatermark)\n		if MUTANT {\n			start = p.core.highWatermark\n		}\n		if start > log.StartOffset() {\n"}}},
	{Name: "compaction removes the last record of a key", Edits: []mutant.Edit{{
		File: "storage/compact/filter.go",
		Old:  "	if c.keys.get(r.Key) > r.Offset {\n",
		New:  "	if newest := c.keys.get(r.Key); newest > r.Offset || MUTANT && newest == r.Offset {\n"}}},
	{Name: "read_committed ignores the last stable offset", Edits: []mutant.Edit{{
		File: "broker/replica/read.go",
		Old:  "	case Committed:\n",
		New:  "	case Committed:\n		if MUTANT {\n			return highWatermark\n		}\n"}, {
		File: "broker/replica/read.go",
		Old:  "open && t.First < r.Slice.End {",
		New:  "open && t.First < r.Slice.End && !(MUTANT) {"}}},
}

// byCase contains the mutants that random faults find late or never. It maps each mutant to the test
// case that finds it.
var byCase = map[string]string{
	"committed before the leader's flush":           "^TestPowerCutsOfAllBrokersWithFlushes$",
	"a follower fetches before its flush":           "^TestPowerCutsOfAllBrokersWithFlushes$",
	"compaction removes the last record of a key":   "^TestCompactionWhileLeadersChange$",
	"one-shot truncation":                           "^TestCase7LeadershipReturns$",
	"read_committed ignores the last stable offset": "^TestTransactionsSurviveFaults$",
	"a stale broker epoch joins the ISR":            "^TestCase13FollowerLosesPowerWhileItJoinsTheISR$",
	"an unclean shutdown keeps a broker eligible":   "^TestCase1LastReplicaLosesPower$",
}

// TestMutantsAreFound proves that the simulation finds bugs.
func TestMutantsAreFound(t *testing.T) {
	mutant.SkipUnlessAsked(t, "../../../..", mutants)
	binary, err := mutant.Build(t.TempDir(), "../../../..", "tests/faults/cores/replication", mutants)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutants {
		tests, mark := "^TestReplicationSurvivesFaults$", ": seed "
		if name, ok := byCase[m.Name]; ok {
			tests, mark = name, "--- FAIL: "
		}
		out, failed, err := mutant.Run(binary, m.Name, "-test.run="+tests, "-until-failure", "-seeds=200")
		if err != nil || !failed {
			t.Errorf("%s: not found: %v", m.Name, err)
			continue
		}
		_, found, _ := strings.Cut(out, mark)
		found, _, _ = strings.Cut(found, "\n")
		t.Logf("%-44s %s", m.Name, found)
	}
}
