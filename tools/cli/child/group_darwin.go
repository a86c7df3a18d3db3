package child

import "golang.org/x/sys/unix"

func listProcesses() (all []processInfo) {
	const zombie = 5 // SZOMB of sys/proc.h
	// If a sandbox refuses the list, signals still reach the process group.
	processes, _ := unix.SysctlKinfoProcSlice("kern.proc.all")
	for _, p := range processes {
		if p.Proc.P_pid > 0 && p.Proc.P_stat != zombie {
			all = append(all, processInfo{pid: int(p.Proc.P_pid), parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid)})
		}
	}
	return all
}

// environmentOf returns the arguments and variables of a process, each between two zero bytes.
func environmentOf(pid int) []byte {
	raw, _ := unix.SysctlRaw("kern.procargs2", pid) // the process may have exited, or belong to another user
	return raw
}
