package history

import "testing"

func TestCheckJobs(t *testing.T) {
	later, failed := Attempt{Count: 2, Requested: 5, Received: 6}, Attempt{Key: 1, Poll: 1, Count: 1, Released: true}
	next := Attempt{Offset: 1, Key: 1, Poll: 2, Count: 1, Received: 6}
	for i, c := range []struct {
		want     string
		attempts []Attempt
		moves    []Move
	}{
		{"", []Attempt{{Due: 6, Expires: 5, Requested: 5, Received: 6}}, []Move{{Skip: true}}},
		{"early-job", []Attempt{{Due: 7, Received: 6}}, nil},
		{"expired-job", []Attempt{{Expires: 4, Requested: 5}}, nil},
		{"redelivered", []Attempt{{Confirmed: true, Answered: 4}, later}, nil},
		{"redelivered", []Attempt{later}, []Move{{Skip: true, Confirmed: 4}}},
		{"", []Attempt{{Count: 3, Received: 6}}, []Move{{Begun: 5}}},
		{"not-stopped", []Attempt{{Count: 3, Received: 6}}, []Move{{Begun: 7}}},
		{"", []Attempt{failed, next}, []Move{{Skip: true, Begun: 5}}},
		{"overtaken", []Attempt{failed, next}, []Move{{Skip: true, Begun: 7}}},
	} {
		got := ""
		for _, v := range append(CheckJobs("p", c.attempts, c.moves, 2), CheckOrder("p", WithSkips(c.attempts, c.moves))...) {
			got += v.Name
		}
		if got != c.want {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestLateAnswers(t *testing.T) {
	late := Attempt{Poll: 1, Count: 1, Received: 10, Hung: 80, Answered: 100, Confirmed: true}
	refused := late
	refused.Confirmed = false
	again := Attempt{Poll: 2, Count: 2, Requested: 90, Received: 110}
	finished := Attempt{Poll: 3, Count: 3, Requested: 90, Received: 95}
	expect(t, CheckLateAnswers("g t-0", []Attempt{late}), "")
	expect(t, CheckLateAnswers("g t-0", []Attempt{refused, again}), "")
	expect(t, CheckLateAnswers("g t-0", []Attempt{late, again, finished}), "")
	expect(t, CheckLateAnswers("g t-0", []Attempt{late, again}), "ignored-answer")
}
