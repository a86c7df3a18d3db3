package history

import (
	"slices"
	"strings"
	"testing"
)

// sound returns a correct history of two producers, one consumer and two replicas. The producers 1 and
// 2 send their records in turn, beginning with producer 1. Each record is sent after the previous one
// was acknowledged. The record with offset n is sent at time 10n and read at time 10n+6.
func sound(records int) *Partition {
	p := &Partition{Name: "t-0"}
	for i := range records {
		v, at := Value{int32(1 + i%2), int64(1 + i/2)}, int64(10*i)
		c := Content{Key: uint64(1 + i%3), Sum: uint64(100 + i), Timestamp: at}
		p.Sends = append(p.Sends, Send{Value: v, Content: c, Invoked: at, Completed: at + 4, Outcome: OK, Offset: int64(i), AcksAll: true, Idempotent: true})
		p.Polls = append(p.Polls, Poll{Consumer: 1, Invoked: at + 6, Completed: at + 8, Records: []Record{{int64(i), v, c}}, HighWatermark: int64(i + 1), Epoch: 1})
	}
	end := int64(records)
	for replica := range int32(2) {
		l := Log{Replica: replica, End: end, Active: end - 1}
		for _, poll := range p.Polls {
			l.Records = append(l.Records, poll.Records...)
		}
		p.Logs = append(p.Logs, l)
	}
	late := int64(10 * records)
	p.Lookups = []Lookup{{Kind: Latest, Invoked: late, Completed: late + 1, Offset: end}, {Kind: ByTime, Timestamp: 25, Invoked: late, Completed: late + 1, Offset: 3}, {Kind: Earliest, Invoked: 1, Completed: 2}}
	return p
}

func drop(l *Log, offset int64) {
	l.Records = slices.DeleteFunc(l.Records, func(r Record) bool { return r.Offset == offset })
}

// deleteBefore adds a DeleteRecords request at time 200, which took effect but was not answered.
func deleteBefore(p *Partition, offset int64) {
	p.Deletions = append(p.Deletions, Deletion{Before: offset, Invoked: 200})
	for i := range p.Logs {
		p.Logs[i].Start = offset
	}
}

// tombstone makes the partition compacted and changes the record at an offset to a tombstone.
func tombstone(p *Partition, offset int) {
	p.Compacted = true
	p.Sends[offset].Tombstone, p.Polls[offset].Records[0].Tombstone = true, true
	p.Logs[0].Records[offset].Tombstone, p.Logs[1].Records[offset].Tombstone = true, true
}

func TestPartitions(t *testing.T) {
	for _, x := range []struct {
		want string // names of the violations; "" if there must be none
		how  string
		edit func(p *Partition)
	}{
		{"", "nothing is wrong", func(*Partition) {}},
		{"", "a send without an answer was stored", func(p *Partition) { p.Sends[5].Outcome = Unknown }},
		{"", "a send without an answer was not stored", func(p *Partition) {
			p.Sends = append(p.Sends, Send{Value: Value{1, 99}, Invoked: 50, Completed: 60})
		}},
		{"", "a record with acks=1 was lost", func(p *Partition) {
			p.Sends[7].AcksAll, p.Polls[7].Records = false, nil
			drop(&p.Logs[0], 7)
			drop(&p.Logs[1], 7)
		}},
		{"", "a deletion without an answer took effect", func(p *Partition) {
			deleteBefore(p, 3)
			for i := range p.Logs {
				p.Logs[i].Records = p.Logs[i].Records[3:]
			}
		}},
		{"", "a lookup by time begins at the log start", func(p *Partition) {
			deleteBefore(p, 5)      // the logs still contain the deleted records
			p.Lookups[1].Offset = 4 // at that time, the records before offset 4 had been deleted
		}},
		{"", "a replica still stores another record where all records were deleted", func(p *Partition) {
			deleteBefore(p, 3)
			p.Logs[1].Records[1].Value = Value{1, 77}
		}},
		{"", "the consumer seeks back", func(p *Partition) {
			p.Polls = append(p.Polls, p.Polls[2])
			p.Polls[len(p.Polls)-1].Assignment = 2
		}},
		{"", "compaction removed an older record of a key", func(p *Partition) {
			p.Compacted = true
			drop(&p.Logs[0], 2)
		}},
		{"", "all replicas lost the end with the power", func(p *Partition) {
			p.TailMayBeLost, p.Logs[0].Records, p.Logs[1].Records = true, p.Logs[0].Records[:7], p.Logs[1].Records[:7]
		}},

		{"lost-write read-regress", "all replicas lost the end without a power loss", func(p *Partition) {
			p.Logs[0].Records, p.Logs[1].Records = p.Logs[0].Records[:7], p.Logs[1].Records[:7]
		}},
		{"lost-write read-regress", "a power loss left a gap", func(p *Partition) {
			p.TailMayBeLost = true
			drop(&p.Logs[0], 6)
			drop(&p.Logs[1], 6)
		}},
		{"lost-write read-regress replicas-differ", "the replicas kept different ends after a power loss", func(p *Partition) {
			p.TailMayBeLost, p.Logs[0].Records = true, p.Logs[0].Records[:7]
		}},
		{"inconsistent-offset", "a consumer saw another record at an offset", func(p *Partition) {
			p.Logs, p.Polls[4].Records[0].Value, p.Polls[4].Records[0].Content = nil, p.Sends[5].Value, p.Sends[5].Content
			p.Sends[5].Idempotent = false
		}},
		{"lost-write", "both replicas lost an acknowledged record that nobody read", func(p *Partition) {
			p.Polls = nil
			drop(&p.Logs[0], 6)
			drop(&p.Logs[1], 6)
		}},
		{"lost-write read-regress replicas-differ", "one replica lost a record", func(p *Partition) { drop(&p.Logs[1], 6) }},
		{"phantom", "a record appeared that nobody sent", func(p *Partition) {
			for i := range p.Logs {
				p.Logs[i].Records = append(p.Logs[i].Records, Record{Offset: 12, Value: Value{3, 1}})
			}
		}},
		{"altered", "a record's bytes changed", func(p *Partition) { p.Polls[3].Records[0].Sum++ }},
		{"duplicate", "a retry was stored twice", func(p *Partition) {
			for i := range p.Logs {
				p.Logs[i].Records = append(p.Logs[i].Records, Record{12, p.Sends[11].Value, p.Sends[11].Content})
			}
		}},
		{"fail-visible", "a refused record was stored", func(p *Partition) { p.Sends[5].Outcome = Failed }},
		{"nonmonotonic-send", "two records of a producer changed places", func(p *Partition) {
			p.Polls, p.Logs = nil, nil
			p.Sends[4].Offset, p.Sends[6].Offset = 6, 4
			p.Sends[4].Completed, p.Sends[5].Completed = 100, 100 // both sends were in flight at the same time
		}},
		{"realtime-order", "a record was stored before one that was acknowledged earlier", func(p *Partition) {
			p.Polls, p.Logs = nil, nil
			p.Sends[4].Offset, p.Sends[5].Offset = 5, 4
		}},
		{"poll-skip", "the consumer missed a record", func(p *Partition) { p.Polls[4].Records = nil }},
		{"nonmonotonic-poll", "the consumer read a record twice", func(p *Partition) { p.Polls[4].Records = append(p.Polls[4].Records, p.Polls[3].Records...) }},
		{"read-regress", "a record that was read is gone, and its producer had no answer", func(p *Partition) {
			p.Sends[6].Outcome = Unknown
			drop(&p.Logs[0], 6)
			drop(&p.Logs[1], 6)
		}},
		{"high-watermark-regress", "the leader's high watermark went back", func(p *Partition) { p.Polls[8].HighWatermark = 2 }},
		{"stale-end", "the latest offset misses an acknowledged record", func(p *Partition) { p.Lookups[0].Offset-- }},
		{"wrong-lookup", "a lookup by time passed over a record", func(p *Partition) { p.Lookups[1].Offset = 4 }},
		{"wrong-lookup", "a lookup by time found too old a record", func(p *Partition) { p.Lookups[1].Offset = 2 }},
		{"log-order", "the offsets of a log go back", func(p *Partition) { slices.Reverse(p.Logs[0].Records) }},
		{"compacted-live replicas-differ", "compaction removed the last record of a key", func(p *Partition) {
			p.Compacted = true
			drop(&p.Logs[0], 10)
		}},
		{"compacted-live replicas-differ undeleted-key", "compaction removed a tombstone too early", func(p *Partition) {
			tombstone(p, 10)
			p.TombstonesFrom = 100
			drop(&p.Logs[0], 10)
		}},
		{"compacted-live replicas-differ", "compaction touched the active segment", func(p *Partition) {
			p.Compacted = true
			p.Logs[0].Active, p.Logs[1].Active = 2, 2
			drop(&p.Logs[0], 2)
		}},
		{"", "a follower copied a compacted log", func(p *Partition) {
			p.Compacted = true
			p.Logs[0].Active = 0
			drop(&p.Logs[0], 2)
			drop(&p.Logs[1], 2)
		}},
		{"", "a consumer read a compacted log", func(p *Partition) {
			p.Compacted = true
			p.Polls[2].Records = nil
		}},
		{"undeleted-key", "compaction removed a tombstone, but not the older records of its key", func(p *Partition) {
			tombstone(p, 9)
			p.TombstonesFrom = 100
			drop(&p.Logs[0], 9)
		}},
		{"", "compaction removed a key", func(p *Partition) {
			tombstone(p, 9)
			p.TombstonesFrom = 100
			for offset := int64(0); offset < 12; offset += 3 { // all records of the key
				drop(&p.Logs[0], offset)
			}
		}},
		{"deleted-visible", "a deleted record was read", func(p *Partition) { p.Deletions = []Deletion{{Before: 4, Invoked: 10, Completed: 20, Outcome: OK}} }},
		{"deleted-visible", "the log start went back", func(p *Partition) {
			p.Deletions = []Deletion{{Before: 4, Invoked: 100, Completed: 110, Outcome: OK}}
			p.Lookups = append(p.Lookups, Lookup{Kind: Earliest, Invoked: 111, Completed: 112, Offset: 3})
		}},
		{"unrequested-deletion", "a new leader lost the first records and moved the log start up", func(p *Partition) {
			for i := range p.Logs {
				p.Logs[i].Start, p.Logs[i].Records = 3, p.Logs[i].Records[3:]
			}
		}},
		{"unrequested-deletion", "more records were deleted than requested", func(p *Partition) {
			deleteBefore(p, 5)
			p.Deletions[0].Before = 4
		}},
		{"unrequested-deletion", "the log start moved up before the request", func(p *Partition) {
			deleteBefore(p, 5)
			p.Lookups = append(p.Lookups, Lookup{Kind: Earliest, Invoked: 150, Completed: 151, Offset: 5})
		}},
	} {
		t.Run(x.how, func(t *testing.T) {
			p := sound(12)
			x.edit(p)
			expect(t, p.Check(), x.want)
		})
	}
}

// expect compares the names of the violations with the parameter `want`, which contains each name
// once, in alphabetical order.
func expect(t *testing.T, got []Violation, want string) {
	t.Helper()
	var names []string
	for _, v := range got {
		names = append(names, v.Name)
	}
	slices.Sort(names)
	if have := strings.Join(slices.Compact(names), " "); have != want {
		t.Errorf("found %q, want %q", have, want)
		for _, v := range got {
			t.Log(v)
		}
	}
}

func TestEvidenceIsOneLineAndBounded(t *testing.T) {
	p := sound(100)
	p.Logs = p.Logs[:1]
	p.Logs[0].Records, p.Polls = nil, nil
	got := p.Check()
	if len(got) != maxPerName {
		t.Fatalf("%d violations, want %d", len(got), maxPerName)
	}
	want := "lost-write: t-0: record 1/1 was acknowledged at offset 0, and replica 0 (0 to 100) does not store it there (one of 100)"
	if got[0].String() != want {
		t.Errorf("%s\nwant\n%s", got[0], want)
	}
}

func TestRegisters(t *testing.T) {
	write := func(v string, from, to int64) RegisterOp {
		return RegisterOp{Register: "retention.ms", Write: true, Value: v, Invoked: from, Completed: to, Outcome: OK}
	}
	read := func(v string, from, to int64, view int32) RegisterOp {
		return RegisterOp{Register: "retention.ms", Value: v, Invoked: from, Completed: to, Outcome: OK, View: view}
	}
	lost := write("b", 20, 30)
	lost.Outcome = Unknown
	refused := write("b", 20, 30)
	refused.Outcome = Failed
	for _, x := range []struct {
		want, how string
		ops       []RegisterOp
	}{
		{"", "reads follow writes", []RegisterOp{read("", 1, 2, 0), write("a", 10, 20), read("a", 25, 26, 0), write("b", 30, 40), read("a", 32, 33, 0), read("b", 35, 36, 0), read("b", 50, 51, 0)}},
		{"", "a write without an answer takes effect late", []RegisterOp{write("a", 10, 20), lost, read("a", 40, 41, 0), read("b", 50, 51, 0)}},
		{"", "a write without an answer has no effect", []RegisterOp{write("a", 10, 20), lost, read("a", 40, 41, 0)}},
		{"", "a broker is late", []RegisterOp{write("a", 10, 20), write("b", 30, 40), read("a", 50, 51, 1), read("b", 60, 61, 1)}},
		{"nonlinearizable", "an old value was read after a newer one", []RegisterOp{write("a", 10, 20), write("b", 30, 40), read("a", 50, 51, 0)}},
		{"nonlinearizable", "two values alternate", []RegisterOp{write("a", 10, 20), write("b", 12, 22), read("a", 30, 31, 0), read("b", 40, 41, 0), read("a", 50, 51, 0)}},
		{"metadata-regress", "a broker went back", []RegisterOp{write("a", 10, 20), write("b", 30, 40), read("b", 50, 51, 1), read("a", 60, 61, 1)}},
		{"phantom-value", "a refused write was read", []RegisterOp{refused, read("b", 50, 51, 0)}},
		{"phantom-value", "a value was read that nobody wrote", []RegisterOp{read("c", 50, 51, 0)}},
	} {
		t.Run(x.how, func(t *testing.T) { expect(t, CheckRegisters(x.ops), x.want) })
	}
}

func TestAccess(t *testing.T) {
	changes := []Permission{{"User:a", true, 10, 20}, {"User:a", false, 100, 110}}
	for _, x := range []struct {
		want, how string
		request   Access
	}{
		{"", "permitted", Access{"User:a", true, 30, 31}},
		{"", "the withdrawal is under way", Access{"User:a", true, 99, 101}},
		{"", "within the lag", Access{"User:a", true, 112, 113}},
		{"", "withdrawn", Access{"User:a", false, 120, 121}},
		{"access-refused", "refused while permitted", Access{"User:a", false, 30, 31}},
		{"access-after-revoke", "allowed after the withdrawal", Access{"User:a", true, 120, 121}},
	} {
		t.Run(x.how, func(t *testing.T) { expect(t, CheckAccess(changes, []Access{x.request}, 5), x.want) })
	}
}

func TestMeasure(t *testing.T) {
	p := sound(100)
	p.Sends = slices.Delete(p.Sends, 40, 60)
	if got, want := Measure(p.Sends, 0, 1000, 20), (Availability{Longest: 210, Since: 394, Share: 0.79}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestOutput(t *testing.T) {
	expect(t, CheckOutput("broker 1", "INFO started\npanic: runtime error\n", "hunter2"), "crash")
	expect(t, CheckOutput("broker 1", "INFO started\nDEBUG password=hunter2\n", "hunter2"), "secret")
	expect(t, CheckOutput("broker 1", "INFO started\n", "hunter2", ""), "")
}

func TestUsage(t *testing.T) {
	before := Usage{Goroutines: 10, Files: 20, HeapBytes: 1000}
	expect(t, CheckUsage("broker 1", before, Usage{Goroutines: 10, Files: 20, HeapBytes: 1900}), "")
	expect(t, CheckUsage("broker 1", before, Usage{Goroutines: 11, Files: 20, HeapBytes: 1000}), "leak")
	expect(t, CheckUsage("broker 1", before, Usage{Goroutines: 10, Files: 21, HeapBytes: 1000}), "leak")
	expect(t, CheckUsage("broker 1", before, Usage{Goroutines: 10, Files: 20, HeapBytes: 2001}), "leak")
}

func BenchmarkCheck(b *testing.B) {
	p := sound(100_000)
	for b.Loop() {
		if v := p.Check(); len(v) > 0 {
			b.Fatal(v[0])
		}
	}
}

func TestTransactionsAreWholeOrAbsent(t *testing.T) {
	of := func(n ...int64) (out []Value) {
		for _, n := range n {
			out = append(out, Value{1, n})
		}
		return out
	}
	list := []Transaction{{OK, of(1, 2)}, {Failed, of(3, 4)}, {Unknown, of(5, 6)}}
	for _, c := range []struct {
		read []Value
		want string
	}{
		{of(1, 2), ""}, {of(1, 2, 5, 6), ""},
		{of(1), "lost-txn"}, {of(1, 2, 4), "aborted-read"}, {of(1, 2, 6), "torn-txn"}, {of(1, 2, 2), "duplicate"}, {of(1, 2, 7), "phantom"},
	} {
		got := ""
		for _, v := range CheckTransactions("t", list, c.read) {
			got += v.Name
		}
		if got != c.want {
			t.Errorf("%v were read: %q, want %q", c.read, got, c.want)
		}
	}
}

func TestRecordsOfAProducerAreInOrder(t *testing.T) {
	read := []Value{{1, 1}, {2, 7}, {1, 5}, {2, 8}}
	if found := CheckProducerOrder("t", read); len(found) > 0 {
		t.Errorf("%v: %v", read, found)
	}
	read = append(read, Value{1, 3})
	if found := CheckProducerOrder("t", read); len(found) != 1 || found[0].Name != "reordered" {
		t.Errorf("%v: %v, want reordered", read, found)
	}
}
