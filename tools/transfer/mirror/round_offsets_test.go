package mirror

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The source answers with its log start, now 10, for a partition that is new to a group.
func TestOffsetOfANewPartition(t *testing.T) {
	tp := ids.TopicPartition{Topic: "t"}
	p := &partition{progress: progress{sourceStart: 10, copied: 100}}
	s := &state{copies: map[string]*topicCopy{"t": {isActive: true, partitions: []*partition{p}}}}
	start := func(at int64) offsets { return offsets{tp: {at: at, unfinished: -1}} }
	commit := func(at int64) offsets { return offsets{tp: {at: at, unfinished: -1, isOwn: true}} }
	const unchanged = 0
	for _, c := range []struct {
		name                  string
		source, sent, present offsets
		want                  int64
	}{
		{"retention moves the copy", start(10), start(5), start(5), 10},
		{"retention rewinds no consumer that has moved", start(10), start(5), commit(50), unchanged},
		{"a reset rewinds that consumer", commit(10), start(5), commit(50), 10},
		{"the leader is down", start(0), start(10), start(10), 10},
	} {
		if got := s.chooseOffsets(c.source, c.sent, c.present, false)[tp].at; got != c.want {
			t.Errorf("%s: offset %d, want %d", c.name, got, c.want)
		}
	}
}
