package follower

import (
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
)

// firstBackoff is the delay after the first error, in ms. Each further error doubles the delay, up to
// replica.fetch.backoff.ms.
const firstBackoff = 10

// fetchBackoff returns the delay after the given number of errors in a row, and whether it has reached its maximum.
func (m *Manager) fetchBackoff(failures int) (delay time.Duration, isLongest bool) {
	longest := time.Duration(max(m.Config().Int(prop.ReplicaFetchBackoffMs), firstBackoff)) * time.Millisecond
	delay = backoff.Delay(firstBackoff*time.Millisecond, longest, failures)
	return delay, failures > 0 && delay == longest
}

// retryLater delays a partition after an error. The first delay is short, because a new
// leader may not have learned of its election yet.
func (f *fetcher) retryLater(fp *fetchedPartition, err error) {
	if fp.HasEnded(err) {
		f.forgotten = append(f.forgotten, fp.key) // do not retry: in the next leader epoch, Apply adds the partition again
		return
	}
	fp.positioned = false // determine the fetch offset again, because a failed append or truncation may have changed the log end
	_, wasLongest := f.m.fetchBackoff(fp.failures)
	fp.failures++
	delay, isLongest := f.m.fetchBackoff(fp.failures)
	if isLongest && !wasLongest { // log only once, when the delay reaches its maximum
		if failure.IsRefusal(err) {
			err = failure.WithFix(err)
		}
		fp.ReportFailure(f.leader, err)
	}
	f.delay(fp, delay.Milliseconds())
}

// delay excludes a partition from the requests for some time, in ms.
func (f *fetcher) delay(fp *fetchedPartition, ms int64) {
	fp.retryAt = f.m.Monotonic() + ms
	f.delayed = append(f.delayed, fp)
	f.exclude(fp)
}
