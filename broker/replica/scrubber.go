package replica

import (
	"time"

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

// runScrubber reads all sealed segments once a week. Damage is thus found while another
// replica still has the records.
func (m *Manager) runScrubber() {
	defer m.stopped.Done()
	for wait := scrubFirst; m.pause(wait); {
		began := time.Now()
		m.scrubAll(m.pause)
		wait = max(scrubEvery-time.Since(began), scrubFirst)
	}
}

// pause waits for the duration d. It returns false if the manager stops.
func (m *Manager) pause(d time.Duration) bool { return m.pauseUntil(nil, d) }

// pauseUntil does the same as pause, but returns earlier if the channel `early` is closed.
func (m *Manager) pauseUntil(early <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-m.stop:
		return false
	case <-early:
		return true
	case <-t.C:
		return true
	}
}

// scrubAll reads the sealed segments of all partitions at scrubRate. The logs report the
// damage that they find.
func (m *Manager) scrubAll(pause func(time.Duration) bool) {
	var all []*Partition
	m.Each(func(p *Partition) bool { all = append(all, p); return true })
	pace := throttle.Throttle{Burst: time.Second, Pause: pause}
	pace.SetRate(scrubRate)
	spend := func(n int64) bool { return !m.stopping() && pace.Wait(int(n)) }
	for _, p := range all {
		if p.log.Load() == nil && !spend(scrubOpening) {
			return
		}
		for at, more := (partlog.ScrubPoint{}), true; more; {
			from := at
			read, ok := unlessHangs(m, p, func() scrubbed { return p.scrub(from) })
			at, more = read.next, ok && spend(read.bytes) && read.more
		}
		if m.stopping() {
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
	if s.more = s.more && err == nil; !s.more && log.DamageCount() > 0 {
		p.m.repairer.enqueue(p)
	}
	return s
}
