package usage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func always(string) bool { return true }

func byUserAndTopic(t Totals) map[userKey]UserBytes {
	rows := map[userKey]UserBytes{}
	for _, row := range t.Users {
		rows[userKey{row.User, row.Topic}] = row
	}
	return rows
}

func TestTotalsAreExactWhileConnectionsComeAndGo(t *testing.T) {
	const connections, rounds, topics = 4, 3, 5 * maxPerMeter
	began := time.Now()
	table := NewTable(began)
	var meters []*Meter
	var running sync.WaitGroup
	for i := range connections {
		m := open(table, began, Key{User: "shop"})
		meters = append(meters, m)
		running.Go(func() {
			for round := range rounds {
				now := began.Add(time.Duration(round*round) * KeptPeriods * Period)
				m.SetRack(Rack{Name: word(round)})
				m.SetClientID(word(round))
				for topic := range topics {
					m.Transferred(now, word(topic), 3, 0)
					m.Transferred(now, word(topic), 0, 5)
				}
			}
			if i%2 == 0 {
				m.Close(began)
			}
		})
	}
	var before map[userKey]UserBytes
	for range 5 {
		table.Report(began, meters, extensions.UsageRequest{Topics: true})
		after := byUserAndTopic(table.Totals(meters, always))
		for key, row := range before {
			if after[key].In < row.In || after[key].Out < row.Out {
				t.Fatalf("%v has fallen to %v", row, after[key])
			}
		}
		before = after
	}
	running.Wait()
	got := table.Totals(meters, always)
	isWrong := func(row UserBytes) bool { return row.In != 3*connections*rounds || row.Out != 5*connections*rounds }
	if len(got.Users) != topics || slices.ContainsFunc(got.Users, isWrong) {
		t.Errorf("got %v", got.Users)
	}
	each := RackBytes{Produced: 3 * connections * topics, Consumed: 5 * connections * topics}
	if !maps.Equal(got.Racks, map[string]RackBytes{word(0): each, word(1): each, word(2): each}) {
		t.Errorf("got %v", got.Racks)
	}
}

func TestRowsBeyondTheLimitAreSummedAndDeletedTopicsMakeRoom(t *testing.T) {
	now := time.Now()
	table := NewTable(now)
	wide := open(table, now, Key{User: "mirror"})
	for i := range maxUserRows + 10 {
		wide.Transferred(now, word(i), 0, 1)
	}
	wide.Close(now)
	write := func(user string) {
		m := open(table, now, Key{User: user})
		m.Transferred(now, "orders", 1, 0)
		m.Close(now)
	}
	for i := range maxUserSums + 9 {
		write(word(i))
	}
	rows := byUserAndTopic(table.Totals(nil, always))
	var sum int64
	for _, row := range rows {
		sum += row.In + row.Out
	}
	if len(rows) != maxUserRows+maxUserSums+1 || sum != maxUserRows+maxUserSums+19 {
		t.Errorf("%d rows have %d bytes", len(rows), sum)
	}
	if rows[userKey{"mirror", Other}].Out != 10 || rows[userKey{word(0), Other}].In != 1 || rows[userKey{Other, Other}].In != 10 {
		t.Errorf("the mirror's sum is %v, and that of other users %v", rows[userKey{"mirror", Other}], rows[userKey{Other, Other}])
	}

	exists := func(topic string) bool { return topic == "orders" }
	table.Totals(nil, exists)
	write(word(0))
	rows = byUserAndTopic(table.Totals(nil, exists))
	if len(rows) != maxUserSums+2 || rows[userKey{word(0), "orders"}].In != 1 || rows[userKey{word(0), Other}].In != 1 {
		t.Errorf("after the deletion there are %d rows, and the new one is %v", len(rows), rows[userKey{word(0), "orders"}])
	}
}

func TestInventedRacksLeaveRoomForThoseOfBrokers(t *testing.T) {
	now := time.Now()
	table := NewTable(now)
	m := open(table, now, Key{})
	read := func(rack Rack) {
		m.SetRack(rack)
		m.Transferred(now, "orders", 0, 1)
	}
	read(Rack{Name: "x\xfe"})
	read(Rack{Name: "x\xff"})
	for i := range maxRacks + 6 {
		read(Rack{Name: word(i) + strings.Repeat("-", 30_000)})
	}
	read(Rack{})
	read(Rack{"east", true})
	racks := table.Totals([]*Meter{m}, always).Racks
	for name, want := range map[string]int64{"x\uFFFD": 2, Other: 7, UnknownRack: 1, "east": 1} {
		if racks[name].Consumed != want {
			t.Errorf("%s has %v, want %d", name, racks[name], want)
		}
	}
	if len(racks) != maxRacks+3 || slices.ContainsFunc(slices.Collect(maps.Keys(racks)), func(name string) bool { return len(name) > maxName+1 }) {
		t.Errorf("there are %d racks, or a name is too long", len(racks))
	}
}

func TestBrokersCountInTheTotalsButInNoReport(t *testing.T) {
	now := time.Now()
	table := NewTable(now)
	m := open(table, now, Key{User: "node"})
	m.Answered(now, Request{OfBroker: true})
	m.SetRack(Rack{"east", true})
	m.Replicated(9)
	m.Transferred(now, "dead-letters", 4, 0)
	for _, topics := range []bool{false, true} {
		if rows := table.Report(now, []*Meter{m}, extensions.UsageRequest{Topics: topics})[0].Rows; len(rows) > 0 {
			t.Errorf("the report has %v", rows)
		}
	}
	if got := fmt.Sprint(table.Totals(nil, always)); got != "{[{node dead-letters 4 0}] map[east:{4 0 9}]}" {
		t.Errorf("got %s", got)
	}
}

func TestIdleTopicsDoNotHideABusyOne(t *testing.T) {
	now := time.Now()
	table := NewTable(now)
	m := open(table, now, Key{})
	for i := range 5 * maxPerMeter {
		m.Transferred(now, word(i), 0, 0)
	}
	m.Transferred(now, "orders", 0, 1)
	rows := table.Report(now, []*Meter{m}, extensions.UsageRequest{Topics: true})[0].Rows
	if totals := table.Totals(nil, always); len(rows) != 1 || rows[0].Topic != "orders" || len(totals.Users) != 1 {
		t.Errorf("the report has %v, and the totals %v", rows, totals)
	}
}

// BenchmarkFetch is all the counting for the records of a response. The consumer reads one of its topics in turn.
func BenchmarkFetch(b *testing.B) {
	for _, count := range []int{1, 3000} {
		b.Run(fmt.Sprint(count, "-topics"), func(b *testing.B) {
			now, topics := time.Now(), make([]string, count)
			for i := range topics {
				topics[i] = word(i)
			}
			m := open(NewTable(now), now, Key{User: "shop", ClientID: "app"})
			for i := 0; b.Loop(); i++ {
				m.SetRack(Rack{})
				m.Transferred(now, topics[i%count], 0, 100)
				m.Add(now, extensions.BytesWithoutRack, 100)
			}
		})
	}
}
