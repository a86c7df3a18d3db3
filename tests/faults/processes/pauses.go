package main

import (
	"time"

	"github.com/gregorbroker/gregor/tests/history"
)

// longestPause returns the longest time for which some partition acknowledged no record, and the name of
// this partition. Only the time after the given moment is counted, without the stalls of the machine.
func (l *traffic) longestPause(begin time.Time) (pause time.Duration, partition string) {
	from, to := begin.UnixMicro(), time.Now().UnixMicro()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.partitions {
		p := &l.partitions[i]
		var sends []history.Send
		for _, s := range p.Sends {
			if s.Completed > from {
				s.Completed = l.stalls.Running(s.Completed)
				sends = append(sends, s)
			}
		}
		longest := history.Measure(sends, l.stalls.Running(from), l.stalls.Running(to), 0).Longest
		if d := time.Duration(longest) * time.Microsecond; d > pause {
			pause, partition = d, p.Name
		}
	}
	return pause.Round(time.Millisecond), partition
}
