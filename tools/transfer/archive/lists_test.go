package archive

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

func flatten(t *testing.T, s *Store, topic *Topic) (packs []Ref) {
	for ref, err := range s.packs(t.Context(), topic, func(Ref) bool { return true }) {
		must(t, err)
		packs = append(packs, ref)
	}
	return packs
}

func TestFoldAndTrimAgreeWithAList(t *testing.T) {
	type entry struct {
		Ref
		partition int32
		offset    int64
	}
	for seed := range uint64(6) {
		ctx, rnd, s := t.Context(), rand.New(rand.NewPCG(seed, 0)), newStore(objectstest.NewMemory(), "")
		w, err := s.Begin(ctx, time.Now(), true)
		must(t, err)
		topic := &Topic{Name: "t", Logs: Logs{Partitions: make([]Partition, 1+seed%3)}}
		isNeeded := func(e entry) bool {
			p := topic.Partitions[e.partition]
			return e.Copy == p.Copy && e.offset >= p.Start
		}
		var list []entry
		for step := range 100 {
			partition := rnd.Int32N(int32(len(topic.Partitions)))
			switch p, n := &topic.Partitions[partition], rnd.IntN(40); {
			case n == 0:
				topic.Restart(map[int32]int64{partition: p.Start}, time.Now())
			case n < 8:
				p.Start += rnd.Int64N(p.End-p.Start+1) >> (seed % 2 * 3)
			default:
				for range rnd.IntN(20) {
					must(t, addRecord(ctx, w, topic, partition))
					list = append(list, entry{topic.Packs[len(topic.Packs)-1], partition, p.End - 1})
				}
			}
			topic.Packs, err = s.Trim(ctx, topic)
			must(t, err)
			topic.Packs, err = w.Fold(ctx, topic, topic.Packs)
			must(t, err)

			for len(list) > 0 && !isNeeded(list[0]) {
				list = list[1:]
			}
			rest := flatten(t, s, topic)
			for i, e := range list {
				if len(rest) > 0 && rest[0] == e.Ref {
					rest = rest[1:]
				} else if isNeeded(e) {
					t.Fatalf("seed %d, step %d: pack %d is missing or out of order", seed, step, i)
				}
			}
			if len(rest) > 0 || len(topic.Packs) > 5*listLength {
				t.Fatalf("seed %d, step %d: %d packs are not trimmed, and the run names %d objects", seed, step, len(rest), len(topic.Packs))
			}
		}
		must(t, s.Check(ctx, topic, true))
	}
}

func TestCheckSomeReachesEveryObject(t *testing.T) {
	ctx, faulty := t.Context(), objectstest.NewFaulty(objectstest.NewMemory())
	s := newStore(faulty, "")
	w, err := s.Begin(ctx, time.Now(), true)
	must(t, err)
	topic := &Topic{Name: "t", Logs: Logs{Partitions: make([]Partition, 1)}}
	for range listLength*listLength + 2*listLength + 3 {
		must(t, addRecord(ctx, w, topic, 0))
	}
	packs := slices.Clone(topic.Packs)
	topic.Packs, err = w.Fold(ctx, topic, packs)
	must(t, err)
	const turns = 3 * listLength
	for turn := range turns {
		must(t, s.CheckSome(ctx, topic, turn))
	}
	if calls := faulty.Count(objectstest.Size, ""); calls > turns*3*listLength {
		t.Errorf("%d turns have asked for %d objects", turns, calls)
	}
	for i, pack := range packs {
		if faulty.Count(objectstest.Size, topic.key(pack)) == 0 {
			t.Errorf("no turn has asked for pack %d", i)
		}
	}
	must(t, faulty.Delete(ctx, root+topic.key(packs[0])))
	if err := s.CheckSome(ctx, topic, 0); !IsDamage(err) {
		t.Errorf("without the first pack: %v", err)
	}
}

func TestLongTopicNames(t *testing.T) {
	for _, c := range []struct {
		length   int
		inFolder bool
		prefix   string // earlier releases have written those with topics/
	}{{232, true, "topics/LL"}, {233, true, "topic-ids/"}, {249, true, "topic-ids/"}, {249, false, "topics/LL"}} {
		ctx := t.Context()
		s, err := Open(t.TempDir(), nil)
		must(t, err)
		if !c.inFolder {
			s = newStore(objectstest.NewMemory(), "")
		}
		pruneTo := func(want int) {
			t.Helper()
			_, err := pruneAll(ctx, s)
			must(t, err)
			checkRuns(t, s)
			if found, err := s.list(ctx, c.prefix); len(found) != want {
				t.Fatalf("%+v: %d objects, want %d: %v", c, len(found), want, err)
			}
		}
		w, err := s.Begin(ctx, time.Now(), true)
		must(t, err)
		topic := &Topic{Name: strings.Repeat("L", c.length), Logs: Logs{Partitions: make([]Partition, 1)}}
		w.Run.Topics = []*Topic{topic}
		for range listLength - 1 {
			must(t, addRecord(ctx, w, topic, 0))
		}
		must(t, w.Finish(ctx))
		must(t, backUp(ctx, s, attempt{}))
		pruneTo(listLength + 1)
		s.IsFolder = !c.inFolder // a backup can be copied to another kind of store
		checkRuns(t, s)
		s.IsFolder = c.inFolder
		must(t, backUp(ctx, s, attempt{renews: true}))
		must(t, backUp(ctx, s, attempt{}))
		pruneTo(2)
	}
}
