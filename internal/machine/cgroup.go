package machine

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// cgroup is the control group that limits the CPU time of a process (cgroups(7)). Its zero value has no limit. That is
// also the result of a file that cannot be read, as in Go's runtime.
type cgroup struct {
	root    fs.FS
	folders []string // of the group and of its visible ancestors, whose limits apply too
	isV1    bool
}

// findCgroup returns the group of this process in a file system that begins at "/".
func findCgroup(root fs.FS) cgroup {
	name, isV1 := cpuGroupName(readText(root, "proc/self/cgroup"))
	c := cgroup{root: root, isV1: isV1}
	for line := range strings.Lines(readText(root, "proc/self/mountinfo")) {
		top, mountPoint, ok := parseMount(line, isV1)
		below, isVisible := strings.CutPrefix(name+"/", strings.TrimSuffix(top, "/")+"/")
		if !ok || !isVisible || strings.HasPrefix(below, "../") {
			continue
		}
		for below = path.Clean(below); below != "." && below != "/"; below = path.Dir(below) {
			c.folders = append(c.folders, path.Join(".", mountPoint, below))
		}
		c.folders = append(c.folders, path.Join(".", mountPoint))
		break
	}
	return c
}

// cpuGroupName parses /proc/self/cgroup. If a machine has both versions, the CPU controller of version 1 is in use.
func cpuGroupName(text string) (name string, isV1 bool) {
	for line := range strings.Lines(text) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case listsCPU(f[1]):
			return f[2], true
		case f[0] == "0":
			name = f[2]
		}
	}
	return name, false
}

// parseMount parses a line of /proc/self/mountinfo, and reports whether that mount has the CPU controller. `top` is the
// group that appears at the mount point.
func parseMount(line string, isV1 bool) (top, mountPoint string, ok bool) {
	before, after, _ := strings.Cut(line, " - ")
	mount, system := strings.Fields(before), strings.Fields(after)
	if len(mount) < 5 || len(system) < 3 {
		return "", "", false
	}
	if isV1 {
		return mount[3], mount[4], system[0] == "cgroup" && listsCPU(system[2])
	}
	return mount[3], mount[4], system[0] == "cgroup2"
}

func listsCPU(controllers string) bool {
	return slices.Contains(strings.Split(controllers, ","), "cpu")
}

// cpuLimit returns the lowest limit of the folders in cores, or +Inf.
func (c cgroup) cpuLimit() float64 {
	limit := math.Inf(1)
	for _, folder := range c.folders {
		var quota, period string
		if c.isV1 {
			quota = readText(c.root, folder+"/cpu.cfs_quota_us")
			period = readText(c.root, folder+"/cpu.cfs_period_us")
		} else {
			quota, period, _ = strings.Cut(readText(c.root, folder+"/cpu.max"), " ")
		}
		q, _ := strconv.ParseFloat(quota, 64) // "max" or -1 without a limit
		p, _ := strconv.ParseFloat(period, 64)
		if q > 0 && p > 0 {
			limit = min(limit, q/p)
		}
	}
	return limit
}

func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}
