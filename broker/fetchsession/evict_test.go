package fetchsession

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// askForSession sends a full fetch, and returns the new session or nil.
func askForSession(t *testing.T, c *Cache, size int) *session {
	t.Helper()
	r := &Request{}
	for i := range int32(size) {
		r.Partitions = append(r.Partitions, parts(i)...)
	}
	f, err := c.Open(r)
	if err != nil {
		t.Fatal(err)
	}
	id, _ := f.Reply(make([]Result, size), make([]bool, size))
	return c.sessions[id]
}

func use(t *testing.T, c *Cache, s *session, r Request) {
	t.Helper()
	r.ID, r.Epoch = s.id, s.epoch
	if _, err := c.Open(&r); err != nil {
		t.Fatal(err)
	}
}

func TestRejectionsScanNoSessions(t *testing.T) {
	now := int64(1)
	c := New(10, func() int64 { return now })
	for range c.slots {
		askForSession(t, c, 2)
	}
	const periods = 5
	for ; now < periods*staleAfter; now += 500 {
		for _, s := range c.sessions {
			use(t, c, s, Request{})
		}
		if askForSession(t, c, 2) != nil {
			t.Fatal("a session in use was replaced by one of the same size")
		}
	}
	if c.scans > periods+1 {
		t.Errorf("%d scans in %d times staleAfter", c.scans, periods)
	}
}

// The model scans all sessions for each request.
func TestBoundsRejectOnlyWhatAScanRejects(t *testing.T) {
	rnd, now := rand.New(rand.NewPCG(1, 2)), int64(0)
	c := New(4, func() int64 { return now })
	for step := range 50_000 {
		now += rnd.Int64N(staleAfter/10) - staleAfter/50 // the clock also goes back
		all := slices.SortedFunc(maps.Values(c.sessions), func(a, b *session) int { return int(a.created - b.created) })
		size := 1 + rnd.IntN(4)
		want := len(all) < c.slots || slices.ContainsFunc(all, func(s *session) bool {
			return now-s.lastUsed > staleAfter || now-s.created > staleAfter && len(s.order) < size
		})
		if got := askForSession(t, c, size) != nil; got != want {
			t.Fatalf("step %d: got a session: %v, want %v", step, got, want)
		}
		for _, s := range all {
			if c.sessions[s.id] != s {
				continue
			}
			switch one := parts(rnd.Int32N(4)); rnd.IntN(20) {
			case 0:
				use(t, c, s, Request{Partitions: one})
			case 1:
				use(t, c, s, Request{Forgotten: []Key{one[0].Key}})
			case 2, 3:
				use(t, c, s, Request{})
			}
		}
	}
}
