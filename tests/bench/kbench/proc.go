package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// processes are the ids of the server's processes, several for a cluster. As a flag they are
// separated by commas.
type processes []int

// String implements flag.Value.
func (p *processes) String() string { return strings.Trim(fmt.Sprint([]int(*p)), "[]") }

// Set implements flag.Value.
func (p *processes) Set(list string) error {
	*p = nil
	for _, text := range strings.Split(list, ",") {
		pid, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		*p = append(*p, pid)
	}
	return nil
}

// cpu returns the user and system seconds of the processes, or 0 without a process.
func cpu(of processes) (seconds float64) {
	for _, pid := range of {
		seconds += cpuOf(pid)
	}
	return seconds
}

// rss returns the resident memory of the processes in MiB.
func rss(of processes) (mib float64) {
	for _, pid := range of {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			continue
		}
		_, after, _ := strings.Cut(string(b), "VmRSS:")
		var kib float64
		_, _ = fmt.Sscan(after, &kib)
		mib += kib / 1024
	}
	return mib
}
