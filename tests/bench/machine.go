package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
)

// touchMemoryForPayload writes to more memory than all replicas of the payload need, and frees it. On a virtual
// machine the first use of a page takes up to ten times as long as a later use, and hosts take back idle
// memory. So it is called right before each run that fills the page cache.
func touchMemoryForPayload(replicas int64) { touchMemory(*mib * replicas * 3 / 2) }

func touchMemory(sizeMiB int64) {
	block := make([]byte, min(sizeMiB, available()/2)<<20)
	for i := 0; i < len(block); i += 4096 {
		block[i] = 1
	}
	runtime.KeepAlive(block)
	block = nil
	debug.FreeOSMemory()
}

// available returns the available memory in MiB, or 1 GiB if the system does not report
// it.
func available() int64 {
	return max(meminfo("MemAvailable:")>>10, 1024)
}

func meminfo(key string) (kib int64) {
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0
	}
	_, after, _ := strings.Cut(string(b), key)
	_, _ = fmt.Sscan(after, &kib)
	return kib
}

// rss returns the resident memory of a process in MiB.
func rss(pid int) float64 { return statusMiB(pid, "VmRSS:") }

// peakRSS returns the highest value that rss has had.
func peakRSS(pid int) float64 { return statusMiB(pid, "VmHWM:") }

func statusMiB(pid int, key string) float64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	var kib float64
	_, after, _ := strings.Cut(string(b), key)
	_, _ = fmt.Sscan(after, &kib)
	return kib / 1024
}

// machine describes the machine that the figures come from.
func machine() string {
	model := "unknown processor"
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if _, after, ok := strings.Cut(string(b), "model name"); ok {
			line, _, _ := strings.Cut(after, "\n")
			model = strings.TrimSpace(strings.TrimLeft(line, "\t :"))
		}
	}
	model = strings.NewReplacer("(R)", "", "(TM)", "", " Processor", "").Replace(model)
	return fmt.Sprintf("%d cores of %s", runtime.NumCPU(), model)
}

// system describes the memory, the kernel, and the file system that has the servers' folders.
func system() string {
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	fs, _ := exec.Command("findmnt", "-n", "-o", "FSTYPE", "-T", os.TempDir()).Output()
	cpus, _ := os.ReadFile("/proc/cpuinfo")
	text := fmt.Sprintf("%.0f GiB, %s %s, %s", float64(meminfo("MemTotal:"))/(1<<20), strings.Replace(runtime.GOOS, "linux", "Linux", 1), regexp.MustCompile(`^\d+\.\d+`).Find(kernel),
		cmp.Or(strings.TrimSpace(string(fs)), "unknown file system"))
	if strings.Contains(string(cpus), " hypervisor") {
		text += ", in a virtual machine"
	}
	return text
}

// folderMB returns the size of a folder's files, or of one file, in MB.
func folderMB(dir string) float64 {
	total := int64(0)
	_ = filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if info, err := d.Info(); err == nil {
			total += info.Size()
		}
		return nil
	})
	return float64(total) / 1e6
}

// stolen returns the time, in seconds, for which the cores of a virtual machine had work but were not
// run by the host. The times of all cores are added up. If the system does not report them, stolen
// returns 0.
func stolen() float64 {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	f := strings.Fields(string(b))
	if len(f) < 9 || f[0] != "cpu" {
		return 0
	}
	ticks, _ := strconv.ParseFloat(f[8], 64)
	return ticks / 100
}
