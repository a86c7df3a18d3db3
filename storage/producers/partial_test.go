package producers

import (
	"errors"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// reloaded returns the state after a restart, with or without RecentFile.
func reloaded(t *testing.T, s *State, withRecent bool) *State {
	t.Helper()
	snapshot := s.Encode()
	loaded, err := Parse(snapshot, s.End())
	if err != nil {
		t.Fatal(err)
	}
	if recent := s.EncodeRecent(snapshot); withRecent {
		loaded.AddRecent(recent, snapshot)
		loaded.AddRuns(recent)
	}
	return loaded
}

// Each case ends with producer 1 in epoch 3. Its next batch has the sequence number 7.
func TestPartOfAProducer(t *testing.T) {
	data := func(l *log, epoch int16) { l.send(1, epoch, 0, 2, false) }
	marker := func(l *log, epoch int16) { l.mark(1, epoch, 0, false, false) }
	gap := func(l *log, expiredMs int64) {
		l.end += 10
		l.s.NoteGap(l.end, expiredMs)
		l.send(2, 0, 0, 1, false)
	}
	remote := func(l *log) {
		s, _ := Parse(EncodeInfo([]Info{{ProducerID: 1, LastSequence: noSeq, LastOffset: ids.NoOffset, CoordinatorEpoch: -1}}), 1)
		l.s, l.end = *s, 1
	}
	for _, c := range []struct {
		name    string
		history func(*log)
		// accepted is the answer of the state, also after a restart. fromSnapshot is that of the snapshot alone.
		accepted, fromSnapshot bool
	}{
		{"a commit marker", func(l *log) { marker(l, 3) }, true, true},
		{"an abort marker of version 2", func(l *log) { l.mark(1, 3, 0, true, true) }, true, true},
		{"two markers", func(l *log) { marker(l, 3); marker(l, 3) }, true, true},
		{"a marker after the expiry", func(l *log) { data(l, 3); l.s.Expire(far, 1); marker(l, 3) }, true, true},
		{"a transaction from remote storage", remote, true, true},
		{"the marker of such a transaction", func(l *log) { remote(l); marker(l, 3) }, true, true},
		{"an expired batch before a gap", func(l *log) { data(l, 3); gap(l, far) }, true, false},
		{"such a batch of an older epoch", func(l *log) { data(l, 2); gap(l, far) }, true, false},
		{"a new epoch after a gap", func(l *log) { data(l, 2); gap(l, far); marker(l, 3) }, true, true},

		{"a batch and its marker", func(l *log) { data(l, 3); marker(l, 3) }, false, false},
		{"a marker of an older epoch", func(l *log) { marker(l, 2) }, false, false},
		{"a marker that raises the epoch", func(l *log) { data(l, 2); marker(l, 3) }, false, true},
		{"such a marker twice", func(l *log) { marker(l, 2); marker(l, 3); marker(l, 3) }, false, true},
		{"a recent batch before a gap", func(l *log) { l.end = 5; data(l, 3); gap(l, 4) }, false, false},
		{"a batch after a gap", func(l *log) { gap(l, far); data(l, 3) }, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := &log{}
			c.history(l)
			check := func(what string, s *State, want bool) {
				err := s.Check(&Batch{ProducerID: 1, Epoch: 3, FirstSeq: 7, LastSeq: 7, Transactional: true}, Rules{Sequences: true})
				if any := s.Guard(1, 3).AnySequence; (err == nil) != want || any != want {
					t.Errorf("%s: Check returns %v, and AnySequence is %v; want accepted=%v", what, err, any, want)
				}
			}
			check("the state", &l.s, c.accepted)
			check("after a restart", reloaded(t, &l.s, true), c.accepted)
			truncated := reloaded(t, &l.s, false)
			check("the snapshot", truncated, c.fromSnapshot)
			truncated.AddOlderBatches(&l.s)
			check("after a truncation", truncated, c.accepted)
		})
	}
}

func TestPartOfAProducerStillRefuses(t *testing.T) {
	l := &log{}
	l.mark(1, 3, 0, false, false)
	if _, err := l.send(1, 2, 7, 1, true); !errors.Is(err, ErrInvalidEpoch) {
		t.Errorf("an older epoch: %v, want ErrInvalidEpoch", err)
	}
	l.send(1, 3, 7, 2, false)
	if _, err := l.send(1, 3, 10, 1, false); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Errorf("a gap after the first batch: %v, want ErrOutOfOrderSequence", err)
	}
	l.s.NoteGap(l.end+1, far)
	if at, err := l.send(1, 3, 7, 2, false); at != 1 || err != nil {
		t.Errorf("a retry is at offset %d (%v), want 1", at, err)
	}
	if _, err := l.send(1, 3, 8, 2, false); !errors.Is(err, ErrSequenceUsed) {
		t.Errorf("a used sequence number: %v, want ErrSequenceUsed", err)
	}
}
