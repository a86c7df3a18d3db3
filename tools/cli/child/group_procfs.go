//go:build unix && !darwin

package child

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"
)

func listProcesses() (all []processInfo) {
	entries, _ := os.ReadDir("/proc") // without it, signals still reach the process group
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, state := describe(pid); state != "" && state != "Z" {
			all = append(all, p)
		}
	}
	return all
}

// describe returns the state "" for a process that has exited.
func describe(pid int) (p processInfo, state string) {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	afterName := string(stat[bytes.LastIndexByte(stat, ')')+1:])
	p.pid = pid
	if _, err := fmt.Sscan(afterName, &state, &p.parent, &p.group); err != nil {
		return p, ""
	}
	return p, state
}

// environmentOf returns the variables of a process, each between two zero bytes. An exec cuts a read short, and leaves
// the file empty for a moment.
func environmentOf(pid int) []byte {
	for range 50 {
		_, state := describe(pid)
		name := fmt.Sprintf("/proc/%d/environ", pid)
		first, _ := os.ReadFile(name)
		second, err := os.ReadFile(name)
		isWhole := bytes.Equal(first, second) && (len(first) > 0 || state != "R" && state != "D")
		if err != nil || isWhole {
			return append([]byte{0}, second...)
		}
		time.Sleep(2 * time.Millisecond)
	}
	return nil
}
