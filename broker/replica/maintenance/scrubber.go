package maintenance

import (
	"iter"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/storage/partlog"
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

// ScrubTarget is the log of one partition.
type ScrubTarget interface {
	// IsOpen reports whether Scrub can read without opening the log first.
	IsOpen() bool
	// Scrub verifies about maxBytes of the log. ok is false if it has not waited for a disk that hangs.
	Scrub(from partlog.ScrubPoint, maxBytes int64) (_ ScrubResult, ok bool)
}

// ScrubResult is the result of one read of the scrubber.
type ScrubResult struct {
	Next  partlog.ScrubPoint
	Bytes int64
	More  bool // false at the end of the log, and after an error
}

// Scrubber reads all sealed segments once a week. Damage is thus found while another replica still has the records.
type Scrubber struct {
	Logs    iter.Seq[ScrubTarget]
	Workers *workers.Group
	Passes  *workstate.Tracker
}

// Run repeats ScrubAll until the workers stop.
func (s Scrubber) Run() {
	for wait := scrubFirst; s.Workers.Pause(wait); {
		began := time.Now()
		s.Passes.Begin(scrubEvery)
		s.ScrubAll(s.Workers.Pause)
		s.Passes.Finish()
		wait = max(scrubEvery-time.Since(began), scrubFirst)
	}
}

// ScrubAll reads the sealed segments of all partitions at scrubRate. The logs report the
// damage that they find.
func (s Scrubber) ScrubAll(pause func(time.Duration) bool) {
	pace := throttle.Throttle{Burst: time.Second, Pause: pause}
	pace.SetRate(scrubRate)
	spend := func(n int64) bool { return !s.Workers.Stopping() && pace.Wait(int(n)) }
	for log := range s.Logs {
		if !log.IsOpen() && !spend(scrubOpening) {
			return
		}
		for at, more := (partlog.ScrubPoint{}), true; more; {
			read, ok := log.Scrub(at, scrubStep)
			at, more = read.Next, ok && spend(read.Bytes) && read.More
		}
		if s.Workers.Stopping() {
			return
		}
	}
}
