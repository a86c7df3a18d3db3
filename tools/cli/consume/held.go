package consume

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// heldPartition is a partition in which an open transaction hides the records from an offset on.
type heldPartition struct {
	partition
	offset int64
}

func noticeHeld(list []heldPartition) {
	if len(list) == 0 {
		return
	}
	first := slices.MinFunc(list, func(a, b heldPartition) int { return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id)) })
	others := ""
	if len(list) > 1 {
		others = fmt.Sprintf(", as in %s", human.Count(len(list)-1, "other partition", "other partitions"))
	}
	command.Notice("%v: an open transaction holds back the records from offset %d on%s; --committed=false prints them, and 'gregor txn list' shows it",
		first.partition, first.offset, others)
}

// setHeld records whether a fetch has ended at an open transaction. With --follow, the user is told once if that lasts.
func (r *reader) setHeld(c *cursor, res *result) {
	if !res.isHeld || res.next != c.next || !c.isHeld {
		c.heldSince = time.Now()
	}
	c.isHeld = res.isHeld
	if r.committed && r.follow && !r.toldOfHeld && time.Since(c.heldSince) > noticeDelay {
		r.toldOfHeld = true
		noticeHeld([]heldPartition{{c.partition, c.next}})
	}
}
