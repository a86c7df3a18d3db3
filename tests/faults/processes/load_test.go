package main

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
)

func TestRecordsNameThemselves(t *testing.T) {
	tombstones := 0
	for n := range int64(1000) {
		want := history.Value{Producer: 2, N: n + 1}
		number := int(want.N % allPartitions)
		r := newRecord(want, int32(number))
		got := seenByClient(r)
		if got.Value != want || (got.Key != 0) != (r.Topic == keysTopic) || numberOf(r.Topic, r.Partition) != number {
			t.Fatalf("record %v of partition %d was read as %+v from %s-%d", want, number, got, r.Topic, r.Partition)
		}
		if got.Tombstone {
			tombstones++
		}
	}
	if tombstones == 0 {
		t.Error("no record is a tombstone")
	}
}

func TestPayloadNamesItsRecord(t *testing.T) {
	v := history.Value{Producer: 3, N: 1234567}
	if got := parse(payload(v)); got != v {
		t.Errorf("%v was read as %v", v, got)
	}
	if got := parse("damaged"); got != (history.Value{}) {
		t.Errorf("a damaged value was read as %v", got)
	}
}

func TestLongestPauseIsWithoutStalls(t *testing.T) {
	begin := time.Now().Add(-time.Hour)
	var l traffic
	at := func(ms int64) int64 { return begin.UnixMicro() + ms*1000 }
	for _, ms := range []int64{100, 200, 3200, 4000} { // the pause of 3 s is the longest one, but the machine was the cause
		l.partitions[1].Sends = append(l.partitions[1].Sends, history.Send{Completed: at(ms), Outcome: history.OK, AcksAll: true})
	}
	l.stalls.Add(at(50), at(60))
	l.stalls.Add(at(300), at(3100))
	l.stalls.Add(at(4000), time.Now().UnixMicro())
	for i := range l.partitions {
		l.partitions[i].Sends = l.partitions[1].Sends
	}
	if pause, _ := l.longestPause(begin); pause != 800*time.Millisecond {
		t.Errorf("the longest pause is %v, want 800ms", pause)
	}
}

func TestLinesOfProgramsAreJudged(t *testing.T) {
	l := &traffic{history: bufio.NewWriter(io.Discard), offsets: map[string][]history.CommittedOffset{}}
	p := l.addTransactional(librdkafka)
	err := l.read(strings.NewReader("txn 1 1 2 10 20 aborted 2 1\ntxn 1 3 2 30 40 committed 0 -1\nfatal 1 fenced\nend\n"))
	if err != nil || p.open != 1 || p.fatal != 1 || len(l.violations) != 1 {
		t.Fatalf("%v: %+v, violations %q", err, *p, l.violations)
	}
	read := [partitions][]history.Value{{{Producer: 1, N: 3}}}
	if found := l.checkTransactions("t", read); len(found) != 1 || found[0].Name != "lost-txn" {
		t.Errorf("half of a transaction was read: %v", found)
	}
	l.offsets[txnName(1)] = []history.CommittedOffset{{Offset: 1, Invoked: 50, Completed: 60}}
	if found := l.checkOffsets(); len(found) != 1 || found[0].Name != "phantom-commit" {
		t.Errorf("the offset of an aborted transaction was fetched: %v", found)
	}
}

func TestHalfAnHourNeeds5000Transactions(t *testing.T) {
	for commits, violations := range map[int]int{3999: 1, 4010: 0} {
		p := &producer{library: librdkafka, transactional: true, open: 500}
		p.outcomes = map[history.Outcome]int{history.OK: commits, history.Failed: 1000}
		if found := checkActivity([]*producer{p}, 30*time.Minute); len(found) != violations {
			t.Errorf("%d commits and 1000 aborts: %q", commits, found)
		}
	}
}

func TestRecordsWithoutAnOffsetMustBeStored(t *testing.T) {
	stored, lost := history.Value{Producer: 1, N: 1}, history.Value{Producer: 1, N: 2}
	p := history.Partition{
		Sends: []history.Send{{Value: stored, Offset: noOffset}, {Value: lost, Offset: noOffset}},
		Logs:  []history.Log{{Records: []history.Record{{Offset: 7, Value: stored}}}},
	}
	if found := findOffsets(&p); len(found) != 1 || p.Sends[0].Offset != 7 {
		t.Errorf("violations %v, sends %+v", found, p.Sends)
	}
}
