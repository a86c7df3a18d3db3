package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/faults/cores/mutant"
)

// mutants are bugs of replication that gregor or other systems had.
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
		File: "broker/replica/follower/flush.go",
		Old:  "	m.Tasks.Sleep(m.Context.Done(), done, 0)\n",
		New:  "	if MUTANT {\n		return true\n	}\n	m.Tasks.Sleep(m.Context.Done(), done, 0)\n"}}},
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
		New:  "		if MUTANT && g.wakeAll {\n			at.LastEpoch = ids.NoEpoch\n		}\n		if p.m.opts.Monotonic()-p.readAt.Load() < consumerActiveMs {\n"}}},
	{Name: "an unclean shutdown keeps a broker eligible", Edits: []mutant.Edit{{ // KIP-966
		File: "controller/decide/fence_broker.go",
		Old:  "	if !clean {\n",
		New:  "	if !clean && !MUTANT {\n"}}},
	{Name: "the last leader leads again after a crash", Edits: []mutant.Edit{{ // Apache Kafka 4
		File: "controller/decide/unclean_recovery.go",
		Old:  "	if c.available(last) && c.neverReports(last) {\n",
		New:  "	if c.available(last) && (MUTANT || c.neverReports(last)) {\n"}}},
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
		Old:  "	if c.keys.hasNewer(r.Key, r.Offset) {\n",
		New:  "	if c.keys.hasNewer(r.Key, r.Offset) || MUTANT && r.Offset >= c.o.FirstDirty {\n"}}},
	{Name: "read_committed ignores the last stable offset", Edits: []mutant.Edit{{
		File: "broker/replica/read.go",
		Old:  "	case Committed:\n",
		New:  "	case Committed:\n		if MUTANT {\n			return highWatermark\n		}\n"}, {
		File: "broker/replica/read.go",
		Old:  "open && t.First < r.Slice.End {",
		New:  "open && t.First < r.Slice.End && !(MUTANT) {"}}},
	{Name: "a repeated proposal has new broker epochs", Edits: []mutant.Edit{{
		File: "broker/replica/alter_partition.go",
		Old:  "	return &proposal{",
		New:  "	if MUTANT {\n		p.core.proposedEpochs = p.core.brokerEpochs(isr)\n	}\n	return &proposal{"}}},
	{Name: "a lease never ends", Edits: []mutant.Edit{{
		File: "broker/replica/authority/view.go",
		Old:  "return now < v.until",
		New:  "return MUTANT || now < v.until"}}},
	{Name: "a lease is renewed without the metadata", Edits: []mutant.Edit{{
		File: "broker/replica/authority/tracker.go",
		Old:  "if r.needed > t.applied {",
		New:  "if r.needed > t.applied && !MUTANT {"}}},
	{Name: "a slow leader gives up topics with acks=1", Edits: []mutant.Edit{{
		File: "broker/replica/unsafe_writes.go",
		Old:  "if now < t.unsafe.until.Load() {",
		New:  "if now < t.unsafe.until.Load() && !MUTANT {"}}},
	{Name: "a replaced leader resets a consumer", Edits: []mutant.Edit{{
		File: "broker/replica/read.go",
		Old:  "if isBeyondEnd &&",
		New:  "if !MUTANT && isBeyondEnd &&"}}},
	{Name: "a replaced leader lists its latest offset", Edits: []mutant.Edit{{ // the schema registry relies on it
		File: "broker/replica/list_offsets.go",
		Old:  "	op := authority.ReportEnd\n",
		New:  "	op := authority.ReportEnd\n	if MUTANT {\n		op = authority.Serve\n	}\n"}}},
	{Name: "a replaced leader shows its log end to tools", Edits: []mutant.Edit{{ // the mirror relies on it
		File: "broker/replica/list_offsets.go",
		Old:  "o.Isolation == LogEnd && !o.AnyReplica",
		New:  "o.Isolation == LogEnd && (MUTANT || !o.AnyReplica)"}}},
	{Name: "a truncation is not synced", Edits: []mutant.Edit{{
		File: "storage/partlog/truncate.go",
		Old:  "durable || !l.deferTruncationSync()",
		New:  "durable || !MUTANT && !l.deferTruncationSync()"}}},
	{Name: "only the last leader overrules a later epoch", Edits: []mutant.Edit{{ // figure 8 of the Raft paper
		File: "controller/decide/compare_logs.go",
		Old:  "	return reported && mayHaveCommittedAlone &&",
		New:  "	return (!MUTANT || later == c.lastLeader()) && reported && mayHaveCommittedAlone &&"}}},
	{Name: "a session is backdated too far", Edits: []mutant.Edit{{ // as if no heartbeat followed the last fetch
		File: "controller/decide/broker_sessions.go",
		Old:  "elected-3*quarter))\n",
		New:  "elected-3*quarter))\n	if MUTANT {\n		s.contact = fetched - quarter\n	}\n"}}},
	{Name: "a deposed controller answers heartbeats", Edits: []mutant.Edit{{
		File: "controller/active/requests.go",
		Old:  "	case err == nil:\n",
		New: "	case err == nil && MUTANT && len(d.Records) == 0 && len(c.queue) > 0 && now-c.queue[0].at > 500:\n" +
			"		reply(d.Reply, nil)\n	case err == nil:\n"}}},
	{Name: "a paused controller answers without a new record", Edits: []mutant.Edit{{
		File: "controller/active/requests.go",
		Old:  "if c.epoch != notLeading && now-c.lastAppend >",
		New:  "if !MUTANT && c.epoch != notLeading && now-c.lastAppend >"}}},
	{Name: "a controller answers after the quorum has refused its record", Edits: []mutant.Edit{{
		File: "controller/active/requests.go",
		Old:  "|| c.isDeposed {",
		New:  "|| c.isDeposed && !MUTANT {"}}},
	{Name: "a controller fences the other voters instead of resigning", Edits: []mutant.Edit{{
		File: "controller/health/slow_controller.go",
		Old:  "	if isAboutToFence && c.missesMostVoters(",
		New:  "	if !MUTANT && isAboutToFence && c.missesMostVoters("}}},
	allowedWhileSteppingDown("AckUnreplicated"),
	allowedWhileSteppingDown("ReportEnd"),
	allowedWhileSteppingDown("Destroy"),
}

func allowedWhileSteppingDown(operation string) mutant.Mutant {
	return mutant.Mutant{Name: "stepping down allows " + operation, Edits: []mutant.Edit{{
		File: "broker/replica/authority/states.go",
		Old:  "	return allowed[op][s]",
		New:  "	return allowed[op][s] || MUTANT && s == SteppingDown && op == " + operation}}}
}

// durabilityMutants lose or change records in a power cut of a cluster with the default settings.
var durabilityMutants = []mutant.Mutant{
	{Name: "a leader commits what is not on its disk", Edits: []mutant.Edit{{
		File: "broker/replica/high_watermark.go",
		Old:  "	if c.syncDue {\n",
		New:  "	if c.syncDue && !MUTANT {\n"}}},
	{Name: "a follower that has caught up does not sync", Edits: []mutant.Edit{{
		File: "broker/replica/follower/flush.go",
		Old:  "	return due && fp.at.Offset >= fp.leaderHighWatermark",
		New:  "	return due && fp.at.Offset >= fp.leaderHighWatermark && !(MUTANT && fp.at.Offset == fp.leaderHighWatermark)"}}},
	{Name: "a frame of the journal is not synced", Edits: []mutant.Edit{{
		File: "storage/journal/journal.go",
		Old:  "	return f.Sync()\n",
		New:  "	if MUTANT {\n		return nil\n	}\n	return f.Sync()\n"}}},
	{Name: "a lost journal counts as intact", Edits: []mutant.Edit{{
		File: "storage/journal/replay.go",
		Old:  "	if r.hasSetAside || len(c.damage) > 0 {",
		New:  "	if r.hasSetAside || len(c.damage) > 0 && !MUTANT {"}}},
	{Name: "a crashed replica stays complete while others commit", Edits: []mutant.Edit{{
		File: "controller/decide/synced_replicas.go",
		Old:  "	return len(is.ISR) < min(",
		New:  "	return MUTANT || len(is.ISR) < min("}, {
		File: "controller/decide/isr_history.go",
		Old:  "|| couldCommit || !keeps",
		New:  "|| couldCommit && !MUTANT || !keeps"}}},
	{Name: "a checkpoint of the journal syncs no segment", Edits: []mutant.Edit{{
		File: "storage/journal/checkpoint.go",
		Old:  "	for len(logs) > 0 &&",
		New:  "	for !MUTANT && len(logs) > 0 &&"}}},
	{Name: "a roll leaves records in the journal", Edits: []mutant.Edit{{
		File: "storage/partlog/roll.go",
		Old:  "|| journaled {",
		New:  "|| journaled && !MUTANT {"}}},
	{Name: "the journal is replayed after a truncation", Edits: []mutant.Edit{{
		File: "storage/partlog/token.go",
		Old:  "	if l.token == 0 {\n",
		New:  "	if l.token == 0 || MUTANT {\n"}}},
}

// mutantSeeds limits the search for one mutant. A few need a rare order of events, and each change of the code moves their seeds.
const mutantSeeds = 5 * enough

// TestMutantsAreFound proves that random seeds find each mutant.
func TestMutantsAreFound(t *testing.T) {
	all := slices.Concat(mutants, durabilityMutants)
	mutant.SkipUnlessAsked(t, "../../../..", all)
	binary, err := mutant.Build(t.TempDir(), "../../../..", "tests/faults/cores/replication", all)
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range all {
		t.Run(m.Name, func(t *testing.T) {
			test := "TestReplicationSurvivesFaults"
			if i >= len(mutants) {
				test = "TestSyncedLogsSurviveFaults"
			}
			out, failed, err := mutant.Run(binary, m.Name, "-test.run=^"+test+"$", "-until-failure", fmt.Sprint("-seeds=", mutantSeeds))
			_, found, isViolation := strings.Cut(out, ": seed ")
			if err != nil || !failed || !isViolation {
				t.Fatalf("not found: %v", err)
			}
			found, _, _ = strings.Cut(found, "\n")
			t.Log("seed", found)
		})
	}
}
