package replica

import (
	"errors"
	"iter"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/throttle"
)

const (
	// scrubRate is the read rate of the scrubber in bytes per second: about 1 % of a disk's
	// throughput, and 675 GiB per day.
	scrubRate = 8 << 20
	// scrubStep is the number of bytes per read.
	scrubStep = 1 << 20
	// scrubOpening limits how many logs the scrubber opens. For the rate limit, opening a log counts as
	// much as reading this number of bytes. So the scrubber opens at most 20 logs per second. This limit
	// is needed because an open log keeps files open until the log is idle.
	scrubOpening = scrubRate / 20
	// scrubEvery is the time from the start of one pass to the start of the next. One pass per week is
	// sufficient, because disks lose data over months. More frequent passes would only keep idle brokers
	// busy.
	scrubEvery = 7 * 24 * time.Hour
	// scrubFirst is the time from the start of the broker to the first pass. The scrubber waits because a
	// starting broker already reads much.
	scrubFirst = time.Hour
)

// scrubber reads all sealed segments once a week. Damage is thus found while another replica still has the records.
type scrubber struct {
	partitions iter.Seq[*Partition]
	disks      *Disks
	workers    *workers.Group
}

func (s scrubber) run(passes *workstate.Tracker) {
	for wait := scrubFirst; s.workers.Pause(wait); {
		began := time.Now()
		passes.Begin(scrubEvery)
		s.scrubAll(s.workers.Pause)
		passes.Finish()
		wait = max(scrubEvery-time.Since(began), scrubFirst)
	}
}

// scrubAll reads the sealed segments of all partitions at scrubRate. The logs report the
// damage that they find.
func (s scrubber) scrubAll(pause func(time.Duration) bool) {
	pace := throttle.Throttle{Burst: time.Second, Pause: pause}
	pace.SetRate(scrubRate)
	spend := func(n int64) bool { return !s.workers.Stopping() && pace.Wait(int(n)) }
	for p := range s.partitions {
		if p.log.Load() == nil && !spend(scrubOpening) {
			return
		}
		for at, more := (partlog.ScrubPoint{}), true; more; {
			from := at
			read, ok := unlessHangs(s.disks, p, func() scrubbed { return p.scrub(from) })
			at, more = read.next, ok && spend(read.bytes) && read.more
		}
		if s.workers.Stopping() {
			return
		}
	}
}

// scrubbed is the result of one read of the scrubber.
type scrubbed struct {
	next  partlog.ScrubPoint
	bytes int64
	more  bool
}

// scrub reads the next part of the log. After the last one, it requests the repair of damaged batches.
func (p *Partition) scrub(from partlog.ScrubPoint) (s scrubbed) {
	log, err := p.opened()
	if err != nil {
		return s // the partition was removed, or its log cannot be opened; that error was already logged
	}
	s.next, s.bytes, s.more, err = log.Scrub(from, scrubStep)
	if err != nil && !errors.Is(err, partlog.ErrClosed) && !errors.Is(err, partlog.ErrChanged) {
		p.m.work.scrubbing.Fail()
	}
	if s.more = s.more && err == nil; !s.more && log.Defects().Has(defects.Damage) {
		p.requestRepair()
	}
	return s
}
