package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// cpuOf returns the user and system seconds of a process, or 0 if it has ended. /proc would count in steps of 10 ms.
func cpuOf(pid int) float64 {
	const runTime = 2 // with the inverted pid, the clock of clock_getcpuclockid(3)
	var t unix.Timespec
	if unix.ClockGettime(int32(^pid<<3|runTime), &t) != nil {
		return 0
	}
	return float64(t.Nano()) / 1e9
}

// shareOneCore binds all threads of kbench and of the servers to one core. New threads inherit that.
func shareOneCore(servers processes) error {
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return err
	}
	core := 0
	for !allowed.IsSet(core) {
		core++
	}
	one.Set(core)
	for _, pid := range append(processes{os.Getpid()}, servers...) {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err == nil {
				err = unix.SchedSetaffinity(id, &one)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) { // ESRCH: the thread has ended
				return fmt.Errorf("binding process %d to core %d: %w", pid, core, err)
			}
		}
	}
	return nil
}
