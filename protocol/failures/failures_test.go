package failures

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

func drawSpan(t *rapid.T) Span {
	first := ids.Offset(rapid.IntRange(0, 60).Draw(t, "first"))
	return Span{first, first + ids.Offset(rapid.IntRange(0, 9).Draw(t, "size")), rapid.Int64Range(0, 1).Draw(t, "at"), jobformat.Rejected}
}

func drawSpans(t *rapid.T) (list Spans) {
	for range rapid.IntRange(0, 5).Draw(t, "spans") {
		list.Add(drawSpan(t))
	}
	return list
}

func TestSpansFollowAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list Spans
		want := map[ids.Offset]int64{}
		for range 30 {
			s, adds := drawSpan(t), rapid.Bool().Draw(t, "adds")
			if adds {
				list.Add(s)
			} else {
				list.Remove(s.First, s.Last)
			}
			for o := s.First; o <= s.Last; o++ {
				if delete(want, o); adds {
					want[o] = s.AtMs
				}
			}
			for o := range ids.Offset(72) {
				at, isWanted := want[o]
				if got, found := list.Find(o); found != isWanted || got.AtMs != at || (len(list.Within(o, o)) > 0) != found {
					t.Fatalf("offset %d in %v", o, list)
				}
			}
			for i := 1; i < len(list); i++ {
				if list[i-1].continuesWith(list[i]) {
					t.Fatalf("%v is not joined", list)
				}
			}
			if !list.IsValid() || list.Size() != int64(len(want)) {
				t.Fatalf("%v, want %v", list, want)
			}
		}
	})
}

func TestStateIsDecodedAsItWasEncoded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sent := []Letters{{ids.TopicID{7}, 3, drawSpans(t)}}
		s := State{Redrive: 1 << 50, RedrivenIn: 4, Dropped: drawSpans(t), Returned: drawSpans(t), Deleted: drawSpans(t), Sent: sent,
			Waiting: Waiting{5, 6, 7}, Rewritten: drawSpans(t), LogStart: 2, Forgotten: Forgotten{1, 2, 3}, FormerIDs: []ids.TopicID{{1}, {2}}}
		if rapid.Bool().Draw(t, "copies") {
			s.Copies = &Copies{Step{drawSpans(t), drawSpans(t), sent, 8}, 9, 10}
		}
		data := s.Encode()
		if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %+v, %v, want %+v", got, err, s)
		}
		if _, err := Decode(data[:rapid.IntRange(1, len(data)-1).Draw(t, "cut")]); err == nil {
			t.Fatal("a part is decoded")
		}
		data[rapid.IntRange(0, len(data)-1).Draw(t, "damaged")] = rapid.Byte().Draw(t, "byte")
		if got, err := Decode(data); err == nil && (!got.Dropped.IsValid() || !areValid(got.Sent)) {
			t.Fatalf("%+v is decoded", got)
		}
	})
}

// An application that rejects records all the time must not push out the jobs of an outage.
func TestRejectedJobsAreForgottenFirst(t *testing.T) {
	var s State
	s.Apply(&State{Dropped: Spans{{0, 199, 0, jobformat.Undeliverable}}}, 0)
	last := ids.Offset(0)
	for i := range 3 * MaxDropped {
		last = ids.Offset(300 + 100*i)
		s.Apply(&State{Dropped: Spans{{last, last, int64(i), jobformat.Rejected}}}, 0)
	}
	_, hasLast := s.Dropped.Find(last)
	if s.Dropped[0].Last != 199 || !hasLast || len(s.Dropped) > MaxDropped || len(s.Encode()) > 48_000 {
		t.Errorf("%d spans in %d bytes, from %v", len(s.Dropped), len(s.Encode()), s.Dropped[0])
	}
	if s.Apply(&State{LogStart: last}, 0); s.Dropped.Size() != 1 {
		t.Errorf("%d jobs outlive their records", s.Dropped.Size()-1)
	}
}

func TestForgottenJobsAreCounted(t *testing.T) {
	var s State
	for i := range ids.Offset(7000) {
		s.Apply(&State{Dropped: Spans{{10 + 2*i, 10 + 2*i, 0, jobformat.Undeliverable}}}, 0)
	}
	if f := s.Forgotten; f.Jobs+s.Dropped.Size() != 7000 || f.First != 10 || f.Last != s.Dropped[0].First-2 {
		t.Errorf("%+v, and %d jobs from %v on", f, s.Dropped.Size(), s.Dropped[0])
	}
}

func TestMarksCoverOnlyTheirLetters(t *testing.T) {
	series := ids.TopicID{1}
	s, err := new(State).After(&Change{Number: 1, Step: Step{Sent: []Letters{{series, 2, Spans{{10, 20, 500, 0}}}}}}, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for l, want := range map[Letter]bool{
		{series, 2, 10, 500}: true, {series, 2, 21, 500}: false, {series, 1, 10, 500}: false,
		{ids.TopicID{2}, 2, 10, 500}: false, // another dead-letter topic
		{series, 2, 10, 501}:         false, // the topic has lost its end
	} {
		if s.IsMarked(l) != want {
			t.Errorf("%+v is marked: %v", l, !want)
		}
	}
}

func TestScatteredMarksAreLimited(t *testing.T) {
	var marks Spans
	for i := range ids.Offset(maxRedriveBytes / 4) {
		marks = append(marks, Span{First: 2 * i, Last: 2 * i})
	}
	s, err := new(State).After(&Change{Number: 1, Step: Step{Sent: []Letters{{Offsets: marks[:len(marks)/2]}}}}, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	more := &Change{Number: 2, Step: Step{Sent: []Letters{{Offsets: marks[len(marks)/2:]}}}}
	if _, err := s.After(more, nil, 0); !errors.Is(err, ErrScattered) || len(s.Sent[0].Offsets) != len(marks)/2 {
		t.Errorf("%v, with %d spans", err, len(s.Sent[0].Offsets))
	}
	more.LettersStart = marks[len(marks)/2].First
	if _, err := s.After(more, nil, 0); err != nil {
		t.Errorf("after the first letters were deleted: %v", err)
	}
}

func TestWaitingLettersEndWithTheirTopic(t *testing.T) {
	var w Waiting
	w.Add(Waiting{400, 400, 9}, 0, 0)
	if w.Add(Waiting{1, 401, 0}, 0, 400); w != (Waiting{401, 401, 9}) || w.Within(391, 401) != 10 || w.Within(0, 5) != 0 {
		t.Errorf("%+v", w)
	}
	if w.Add(Waiting{2, 403, 0}, 401, 401); w != (Waiting{2, 403, 0}) {
		t.Errorf("after the topic was emptied: %+v", w)
	}
}
