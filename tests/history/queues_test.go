package history

import "testing"

func TestOrder(t *testing.T) {
	second := Attempt{Offset: 5, Key: 1, Poll: 9, Requested: 20, Received: 30}
	for _, x := range []struct {
		want, how string
		first     []Attempt
	}{
		{"", "the first record was accepted before", []Attempt{{Key: 1, Received: 25}}},
		{"", "both come together, and again", []Attempt{{Key: 1, Poll: 9, Received: 30, Released: true}, {Key: 1, Requested: 40, Received: 50}}},
		{"", "the keys differ", []Attempt{{Key: 2, Requested: 40, Received: 50}}},
		{"", "a slow member answers after its lock has expired", []Attempt{{Key: 1, Received: 10}, {Key: 1, Received: 50}}},
		{"", "a late answer counts", []Attempt{{Key: 1, Received: 10, Hung: 15}}},
		{"overtaken", "the member with the first record still hangs", []Attempt{{Key: 1, Received: 10, Hung: 25}}},
		{"overtaken", "the first record comes later", []Attempt{{Key: 1, Received: 35}}},
		{"overtaken", "the first record was released", []Attempt{{Key: 1, Received: 10, Released: true}, {Key: 1, Received: 35}}},
		{"overtaken", "the acceptance had failed", []Attempt{{Key: 1, Received: 10}, {Key: 1, Requested: 40, Received: 50}}},
	} {
		t.Run(x.how, func(t *testing.T) { expect(t, CheckOrder("g t-0", append(x.first, second)), x.want) })
	}
}

func TestDelays(t *testing.T) {
	for _, x := range []struct {
		want, how      string
		count          int32
		released, next int64
		confirmed      bool
	}{
		{"", "after the delay", 1, 50, 60, true},
		{"early-retry", "before the delay", 1, 50, 59, true},
		{"early-retry", "the delay is not doubled", 2, 50, 69, true},
		{"", "the delay is at its limit", 9, 50, 80, true},
		{"", "the lock had expired", 1, 200, 201, true},
		{"", "the release has failed", 1, 50, 51, false},
	} {
		t.Run(x.how, func(t *testing.T) {
			attempts := []Attempt{{Count: x.count + 1, Received: x.next}, {Count: x.count, Received: x.released, Released: true, Confirmed: x.confirmed}}
			expect(t, CheckDelays("g t-0", attempts, Backoff{First: 10, Most: 30, Lock: 100}), x.want)
		})
	}
}

func TestLocks(t *testing.T) {
	expect(t, CheckLocks("g t-0", []Attempt{{Key: 1, Count: 1}, {Key: 1, Count: 2}, {Offset: 1}, {Offset: 1}}), "")
	expect(t, CheckLocks("g t-0", []Attempt{{Key: 1, Count: 1}, {Key: 1, Count: 1}}), "forgotten-lock")
}
