package retired

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

var own, namesake = ids.TopicID{1}, ids.TopicID{2}

// eachDeparture yields all kinds of departures. Their evidence covers any leader epoch, or those before 5.
func eachDeparture(yield func(Departure) bool) {
	for cause := NoRecord; cause <= MovingBack; cause++ {
		for bits := range 1 << 5 {
			d := Departure{Cause: cause, Topic: own, Before: 5, LastCopy: bits&1 != 0, InSync: bits&2 != 0,
				Watermark: ids.Offset(bits & 4)}
			if bits&8 != 0 {
				d.Topic = namesake
			}
			if bits&16 != 0 {
				d.Before = AnyEpoch
			}
			if !yield(d) {
				return
			}
		}
	}
}

// eachFolder yields all combinations of the facts other than the evidence.
func eachFolder(yield func(Facts) bool) {
	for _, topic := range []ids.TopicID{own, {}} {
		for _, epoch := range []ids.LeaderEpoch{ids.NoEpoch, 4, 5, AnyEpoch} {
			for state := Unneeded; state <= Returned; state++ {
				for bits := range 1 << 5 {
					if !yield(Facts{Status: Status{State: state, Before: 5}, Topic: topic,
						LastEpoch: func() ids.LeaderEpoch { return epoch }, Watermark: ids.Offset(bits & 1),
						HasFolder: bits&2 != 0, Open: bits&4 != 0, Original: bits&8 != 0, CleanStop: bits&16 != 0}) {
						return
					}
				}
			}
		}
	}
}

// brokenRule returns a rule that a decision breaks, or "".
func brokenRule(d Departure, f Facts, got Decision) string {
	covered := d.Topic == f.Topic && (d.Before == AnyEpoch || f.LastEpoch() < d.Before)
	asked := covered && d.Cause == TopicDeleted
	copied := covered && !d.LastCopy && (d.Cause == Moved || d.Cause == MovingBack)
	needed := f.Original && f.HasFolder && f.Status.State != Unneeded
	purged := f.Status.State != Unneeded && f.LastEpoch() < f.Status.Before
	sawIt := d.Topic == f.Topic && d.Before == AnyEpoch && len(f.Evidence) > 0
	for rule, broken := range map[string]bool{
		"each directory has a fate":                        got.Fate < Delete || got.Fate > Keep,
		"only a request or another copy deletes":           got.Fate == Delete && !asked && !copied,
		"a request or another copy leaves no stray":        got.Fate >= Compare && (asked || copied),
		"a deletion has a reason, and a stray has none":    (got.Why != 0) != (got.Fate <= Wait),
		"an undeletion finds the directory":                needed && !copied && got.Fate != Wait,
		"only the original of a topic that returns waits":  got.Fate == Wait && (!f.Original || f.Status.State == Unneeded),
		"a lost directory does not wait as an empty one":   got.Fate == Wait && !f.HasFolder && f.Watermark > 0,
		"a purge keeps what was written after a return":    got.Fate == Wait && f.HasFolder && !purged && !sawIt && (Waiting{Newer: got.Newer}).Fate(Status{}) == Delete,
		"no server removes a directory that must stay":     (got.Fate >= Compare || got.Newer) != (got.Suffix() == StraySuffix),
		"a directory without a topic id is never compared": got.Fate == Compare && f.Topic.IsZero(),
		"only a clean move eases the comparison":           got.Committed > 0 && (!covered || d.LastCopy || d.Cause != MovedWhileDown),
		"the end of a log is uncertain after a crash":      got.Certain && f.HasFolder && !f.Open && !f.CleanStop,
	} {
		if broken {
			return rule
		}
	}
	return ""
}

func TestEveryCombinationOfFactsHasASafeFate(t *testing.T) {
	fates := map[Fate]int{}
	for d := range eachDeparture {
		for f := range eachFolder {
			f.Evidence = d.Evidence()
			got := Decide(f)
			if rule := brokenRule(d, f, got); rule != "" {
				t.Fatalf("broken: %s\n%+v\n%+v, last epoch %d\n%+v", rule, d, f, f.LastEpoch(), got)
			}
			fates[got.Fate]++
		}
	}
	if len(fates) != 4 {
		t.Errorf("some fates never occur: %v", fates)
	}
}

func TestFolderWithoutALineInTheList(t *testing.T) {
	tp, token := ids.TopicPartition{Topic: "t"}, Token([16]byte{})
	trash, waited := Name(tp, token, DeleteSuffix), Name(tp, WaitingToken(token), DeleteSuffix)
	for _, c := range []struct {
		name     string
		topic    ids.TopicID
		complete bool
		want     Fate
	}{
		{trash, own, false, Delete},
		{waited, own, true, Wait},
		{waited, own, false, Wait},
		{waited, ids.TopicID{}, true, Delete},
		{waited, ids.TopicID{}, false, Keep},
	} {
		if got := Unlisted(c.name, func() ids.TopicID { return c.topic }, c.complete); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestOnlyAPurgeDeletesAWaitingFolder(t *testing.T) {
	at := func(offset ids.Offset, epoch ids.LeaderEpoch) ids.OffsetAndEpoch {
		return ids.OffsetAndEpoch{Offset: offset, Epoch: epoch}
	}
	for name, c := range map[string]struct {
		described, now ids.OffsetAndEpoch
		want           Fate
	}{
		"purged":                     {at(50, 3), at(90, 9), Delete},
		"recovered":                  {at(50, 3), at(1e9, 1+ids.RecoveryEpochGap), Compare},
		"a shorter log":              {at(50, 3), at(40, 4), Compare},
		"an earlier epoch":           {at(50, 3), at(90, 2), Compare},
		"recovered before":           {at(1e9, ids.RecoveryEpochGap), at(2e9, 1+ids.RecoveryEpochGap), Delete},
		"listed by an older release": {at(0, 0), at(1e9, ids.RecoveryEpochGap), Delete},
	} {
		w, gone, exists := Waiting{Described: c.described}, Status{Metadata: c.now}, Status{Metadata: c.now, Name: "t"}
		if got := w.Fate(gone); got != c.want || w.Returns(gone) {
			t.Errorf("%s, without the topic: fate %d, want %d; returns: %v", name, got, c.want, w.Returns(gone))
		}
		if w.Fate(exists) != Compare || w.Returns(exists) != (c.want == Compare) {
			t.Errorf("%s, with the topic: fate %d; returns: %v", name, w.Fate(exists), w.Returns(exists))
		}
	}
}
