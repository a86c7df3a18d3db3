package usage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

func open(t *Table, now time.Time, k Key) *Meter {
	m := new(Meter)
	m.Open(t, now, k.User, k.Address)
	m.SetClientID(k.ClientID)
	return m
}

func total(rows []Row, c extensions.UsageCounter) (n int64) {
	for _, row := range rows {
		n += row.Counts[c]
	}
	return n
}

// word returns a name that belongs to no family.
func word(i int) string {
	return strings.Map(func(digit rune) rune { return digit - '0' + 'k' }, fmt.Sprint(i))
}

func TestInventedNamesKeepTheTotalsAndTheLargestClients(t *testing.T) {
	const clients = 10_000
	key := func(user, id, address string) Key { return Key{User: user, ClientID: id, Address: address} }
	for summed, invent := range map[Key]func(int) Key{
		key("u", "producer-*", "a"): func(i int) Key { return key("u", fmt.Sprint("producer-", i), "a") },
		key("u", "app", "*"):        func(i int) Key { return key("u", "app", word(i)) },
		key("u", "*", "a"):          func(i int) Key { return key("u", word(i)+strings.Repeat("x", 1000), "a") },
		key("*", "*", "a"):          func(i int) Key { return key(word(i), "app", "a") },
		key("*", "*", "*"):          func(i int) Key { return key(word(i), word(i), word(i)) },
	} {
		now, large := time.Now(), key("u", "producer-0", "b")
		table := NewTable(now)
		for i := range clients {
			k, bytes := invent(i), 1
			if i == clients/2 {
				k, bytes = large, 1001
			}
			m := open(table, now, k)
			m.Answered(now, Request{BytesIn: bytes})
			m.Transferred(now, word(i), bytes, 0)
			m.Close(now)
		}
		for _, topics := range []bool{false, true} {
			rows := table.Report(now, nil, extensions.UsageRequest{Topics: topics})[0].Rows
			bytes := map[Key]int64{}
			for _, row := range rows {
				bytes[key(row.User, row.ClientID, row.Address)] += row.Counts[extensions.BytesIn]
				if len(row.ClientID) > maxName+1 {
					t.Fatalf("a client id has %d bytes", len(row.ClientID))
				}
			}
			if sum := total(rows, extensions.BytesIn); len(rows) > maxRows || sum != clients+1000 || bytes[large] != 1001 {
				t.Errorf("%v: %d rows have %d bytes, of which the large client has %d", summed, len(rows), sum, bytes[large])
			}
			if !topics && bytes[summed] < clients-maxRows {
				t.Errorf("%v has only %d bytes", summed, bytes[summed])
			}
		}
	}
}

func TestCountsStayInTheirPeriod(t *testing.T) {
	began := time.Now()
	table := NewTable(began)
	busy, idle := open(table, began, Key{ClientID: "busy"}), open(table, began, Key{ClientID: "idle"})
	idle.Answered(began, Request{BytesIn: 100, Throttle: 45 * time.Second})
	for i := range 6 {
		busy.Answered(began.Add(time.Duration(i)*Period), Request{BytesIn: i})
	}
	for range 2 { // a report changes nothing
		var got string
		for _, p := range table.Report(began.Add(6*Period+time.Second), []*Meter{busy, idle}, extensions.UsageRequest{Periods: 99}) {
			got += fmt.Sprintln(p.Ms, total(p.Rows, extensions.BytesIn), total(p.Rows, extensions.OpenConnections),
				time.Duration(total(p.Rows, extensions.ThrottleNanos)))
		}
		if got != "1000 0 2 0s\n10000 5 0 0s\n10000 4 0 5s\n10000 3 0 10s\n" {
			t.Errorf("ms, bytes, connections and pauses:\n%s", got)
		}
	}
}

// BenchmarkProduce is all the counting for a Produce request with one batch.
func BenchmarkProduce(b *testing.B) {
	now := time.Now()
	m := open(NewTable(now), now, Key{ClientID: "app"})
	for b.Loop() {
		m.Transferred(now, "orders", 100, 0)
		m.Answered(now, Request{Key: apikey.Produce, BytesIn: 150, BytesOut: 50})
	}
}

// BenchmarkInventedNames is a connection with a new client id, including its share of the summing.
func BenchmarkInventedNames(b *testing.B) {
	now := time.Now()
	table := NewTable(now)
	for i := 0; b.Loop(); i++ {
		open(table, now, Key{ClientID: fmt.Sprint("producer-", i)}).Close(now)
	}
}

func TestPipelinedRefusalsKeepTheirName(t *testing.T) {
	const unknownTopic, deniedGroup = 3, 30
	now := time.Now()
	m := open(NewTable(now), now, Key{})
	m.NameRefusal(unknownTopic, "odrers", "")
	for range 2 {
		m.Answered(now, Request{Key: apikey.Metadata, Failed: true, ErrorCode: unknownTopic})
		if got := m.row.Refusal; got.Topic != "odrers" {
			t.Errorf("got %v", got)
		}
	}
	m.Answered(now, Request{Key: apikey.Metadata, Failed: true, ErrorCode: deniedGroup})
	if got := m.row.Refusal; got.Topic != "" {
		t.Errorf("another error has the name too: %v", got)
	}
}
