package sharegroup

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

func TestOnlyAnOutageMakesJobsKeepFailing(t *testing.T) {
	const minute = 60_000
	type step struct {
		afterMs int64
		window.Outcomes
		pause, resume bool
	}
	first, again := step{FailedFirst: 400, DelayMs: 30_000}, step{afterMs: 30_000, FailedAgain: 400, DelayMs: minute}
	for name, c := range map[string]struct {
		steps []step
		want  bool
	}{
		"an outage after many successes": {[]step{{Accepted: 1_000_000}, first, again}, true},
		"an outage with few successes":   {[]step{first, {Accepted: 10}, again}, true},
		"a long retry delay":             {[]step{{FailedFirst: 9, DelayMs: 60 * minute}, {afterMs: 61 * minute, FailedAgain: 9}}, true},
		"no retry yet":                   {[]step{first}, false},
		"a poison message":               {[]step{{FailedFirst: 1}, {FailedAgain: 24}}, false},
		"a poison message in a poll":     {[]step{{FailedFirst: 500}, {FailedAgain: 63, Accepted: 437}, {FailedAgain: 8}}, false},
		"many poison messages":           {[]step{{FailedFirst: 100, Accepted: 900}, {FailedAgain: 400}}, false},
		"a recovery":                     {[]step{first, again, {Accepted: 50}}, false},
		"an old outage":                  {[]step{first, again, {afterMs: 7 * minute}}, false},
		"a resume":                       {[]step{first, again, {pause: true}, {resume: true}}, false},
		"a resume without a fix":         {[]step{first, again, {pause: true}, {afterMs: 600 * minute, resume: true}, again}, true},
	} {
		streaks, now := failureStreaks{byGroup: map[string]failureStreak{}}, int64(1)
		for _, s := range c.steps {
			now += s.afterMs
			if s.pause || s.resume {
				streaks.pauseChanged(testKey.Group, s.pause, now)
			}
			streaks.add(testKey, s.Outcomes, now)
		}
		if jobs := streaks.failingJobs(testKey.Group, testKey.TopicID, now); (jobs >= extensions.MinFailingJobs) != c.want {
			t.Errorf("%s: %d jobs keep failing", name, jobs)
		}
	}
}
