package main

import "golang.org/x/sys/unix"

// cpuOf returns the user and system seconds of a process, or 0 if it has ended. /proc would count in steps of 10 ms.
func cpuOf(pid int) float64 {
	const runTime = 2 // with the inverted pid, the clock of clock_getcpuclockid(3)
	var t unix.Timespec
	if unix.ClockGettime(int32(^pid<<3|runTime), &t) != nil {
		return 0
	}
	return float64(t.Nano()) / 1e9
}
