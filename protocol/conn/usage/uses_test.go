package usage

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestUsesAreTakenOnce(t *testing.T) {
	first := time.Now()
	second := first.Add(time.Second)
	table := NewTable(first)
	closed, idle := open(table, first, Key{User: "shop", ClientID: "till"}), open(table, first, Key{User: "search", ClientID: "index"})
	closed.Transferred(second, "orders", 9, 0)
	closed.Transferred(first, "orders", 9, 0) // requests can end in another order
	closed.Transferred(first, "orders", 0, 9)
	closed.Close(second)
	idle.Transferred(second, "orders", 0, 0)
	got := table.TakeUses([]*Meter{idle})
	if len(got) != 2 || !slices.Contains(got, TopicUse{"orders", "shop", "till", second, first}) ||
		!slices.Contains(got, TopicUse{"orders", "search", "index", time.Time{}, second}) {
		t.Errorf("got %v", got)
	}
	idle.Close(second)
	if again := table.TakeUses(nil); len(again) > 0 {
		t.Errorf("got %v again", again)
	}
}

func TestManyPodsLeaveAShortJobItsName(t *testing.T) {
	now := time.Now()
	table := NewTable(now)
	m := open(table, now, Key{User: "shop", ClientID: "pod-0"})
	for pod := range 2000 {
		m.SetClientID(fmt.Sprint("pod-", pod))
		for topic := range 10 {
			m.Transferred(now, word(topic), 0, 0)
		}
	}
	m.SetClientID("report")
	m.Transferred(now, word(0), 0, 0)
	got := table.TakeUses([]*Meter{m})
	for _, id := range []string{"pod-0", "pod-*", "report"} {
		if !slices.Contains(got, TopicUse{Topic: word(0), User: "shop", ClientID: id, Read: now}) {
			t.Errorf("%s is missing among %d uses", id, len(got))
		}
	}
}

func TestNoUsedTopicIsMissing(t *testing.T) {
	const topics = maxUses + 100
	now := time.Now()
	table := NewTable(now)
	for client := range 2 {
		m := open(table, now, Key{User: "shop", ClientID: word(client)})
		for i := range topics {
			m.Transferred(now, word(i), 0, 0)
		}
		m.Close(now)
	}
	named, summed := 0, map[string]bool{}
	for _, use := range table.TakeUses(nil) {
		if use.User == Other && use.ClientID == Other {
			summed[use.Topic] = true
		} else {
			named++
		}
	}
	if named != maxUses || len(summed) != topics {
		t.Errorf("%d uses have names, and %d topics have a sum", named, len(summed))
	}
}
