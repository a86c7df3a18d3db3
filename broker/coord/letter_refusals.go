package coord

import (
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxRefusedLetters is the number of refused letters after which an attempt reads no further record, so the later letters
// wait too. Each attempt reads and compresses the refused letters again.
const maxRefusedLetters = 4

// refusedLetters describes the letters of one attempt that wait because of the copy of their record.
type refusedLetters struct {
	count       int
	offset      ids.Offset // of the largest one
	neededBytes int
	err         error
}

func (r *refusedLetters) add(l *letter, err error) {
	if r.count == 0 || l.neededBytes > r.neededBytes {
		r.offset, r.neededBytes, r.err = l.offset, l.neededBytes, err
	}
	r.count++
}

// explain returns the cause and the fix, or nil if no letter was refused. maxBytes is the limit of the dead-letter topic.
func (r *refusedLetters) explain(topic string, maxBytes int) error {
	if r.count == 0 {
		return nil
	}
	fix := "remove that cause"
	if r.neededBytes > maxBytes {
		const mib = 1 << 20 // rounding up covers similar letters
		fix = fmt.Sprintf("run 'gregor config set topic %s max.message.bytes=%d'", topic, min((r.neededBytes/mib+1)*mib, math.MaxInt32))
	}
	return fmt.Errorf("the job at offset %d cannot be copied: %w; %s, or write the letters without their jobs "+
		"with 'gregor share create GROUP TOPIC --copy-records=false'", r.offset, r.err, fix)
}
