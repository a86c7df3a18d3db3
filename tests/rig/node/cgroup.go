package node

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// Limits are the resources of one process. Zero means no limit.
type Limits struct {
	MemoryBytes int // includes the page cache
	Millicores  int // thousandths of a core
	// These apply to the disk of the temporary folder. Version 1 of cgroups limits only the writes of flushes.
	ReadBytesPerSecond, ReadsPerSecond, WritesPerSecond int
}

// Limited returns software that runs each process in new cgroups, as near to those of the caller as possible. It
// returns an error if this machine or user cannot create them.
func (sw Software) Limited(limits Limits) (Software, error) {
	m := limitedSystem{limits: limits}
	probe, err := m.createCgroups()
	probe.remove()
	if err != nil {
		return sw, fmt.Errorf("cannot limit a node, which needs root and cgroups on Linux: %w", err)
	}
	sw.Machine = m
	return sw, nil
}

type limitedSystem struct {
	system
	limits Limits
}

func (m limitedSystem) Start(cmd *exec.Cmd) (Process, error) {
	groups, err := m.createCgroups()
	if err == nil {
		// A shell joins the cgroup first, because a node reads its memory limit when it starts.
		for _, dir := range groups {
			cmd.Args = append([]string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, dir}, cmd.Args...)
			cmd.Path = "/bin/sh"
		}
		err = cmd.Start()
	}
	if err != nil {
		groups.remove()
		return nil, err
	}
	return limitedChild{child{cmd}, groups}, nil
}

type limitedChild struct {
	child
	groups cgroups
}

func (c limitedChild) Wait() int {
	defer c.groups.remove()
	return c.child.Wait()
}

// cgroups maps the folder of a parent to that of a new cgroup. Version 1 has a parent for each controller.
type cgroups map[string]string

// cgroupSetting is the name and the content of a cgroup's file.
type cgroupSetting struct{ file, value string }

// createCgroups returns cgroups that the caller must remove, also after an error.
func (m limitedSystem) createCgroups() (cgroups, error) {
	groups := cgroups{}
	return groups, groups.limit(m.limits)
}

// ChangeLimits replaces some of the limits that the running process has got from Software.Limited.
func (s *Server) ChangeLimits(limits Limits) error {
	s.mu.Lock()
	c, isLimited := s.proc.(limitedChild)
	s.mu.Unlock()
	if !isLimited {
		return errors.New("the server has no process with limits")
	}
	return c.groups.limit(limits)
}

func (groups cgroups) limit(limits Limits) error {
	for _, rate := range []struct {
		v1, v2 string
		limit  int
	}{
		{"read_bps", "rbps", limits.ReadBytesPerSecond},
		{"read_iops", "riops", limits.ReadsPerSecond},
		{"write_iops", "wiops", limits.WritesPerSecond},
	} {
		if rate.limit == 0 {
			continue
		}
		disk, err := diskOf(os.TempDir())
		if err != nil {
			return err
		}
		v1 := cgroupSetting{"blkio.throttle." + rate.v1 + "_device", fmt.Sprintf("%s %d", disk, rate.limit)}
		v2 := cgroupSetting{"io.max", fmt.Sprintf("%s %s=%d", disk, rate.v2, rate.limit)}
		if err := groups.set("blkio", v1, v2); err != nil {
			return err
		}
	}
	if limits.Millicores > 0 {
		quota := fmt.Sprint(limits.Millicores * 100) // µs of the default period, 100 ms
		v1, v2 := cgroupSetting{"cpu.cfs_quota_us", quota}, cgroupSetting{"cpu.max", quota}
		if err := groups.set("cpu", v1, v2); err != nil {
			return err
		}
	}
	if limits.MemoryBytes == 0 {
		return nil
	}
	bytes := fmt.Sprint(limits.MemoryBytes)
	return groups.set("memory", cgroupSetting{"memory.limit_in_bytes", bytes}, cgroupSetting{"memory.max", bytes})
}

// set writes v1 if the controller is mounted with version 1, and otherwise v2. It creates the cgroup if necessary.
func (groups cgroups) set(controller string, v1, v2 cgroupSetting) error {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	root, setting := "/sys/fs/cgroup/"+controller, v1
	path := regexp.MustCompile(`(?m)^\d+:` + controller + `(?:,\w+)*:(.*)$`).FindSubmatch(own)
	if path == nil {
		root, setting = "/sys/fs/cgroup", v2
		path = regexp.MustCompile(`(?m)^0::(.*)$`).FindSubmatch(own)
	}
	if path == nil {
		return fmt.Errorf("the controller %s is not mounted", controller)
	}
	parent := filepath.Join(root, string(path[1]))
	if setting == v2 {
		parent = nearestParent(root, parent)
	}
	if groups[parent] == "" {
		dir, err := os.MkdirTemp(parent, "gregor-test-")
		if err != nil {
			return err
		}
		groups[parent] = dir
		if err := os.Chmod(dir, 0o755); err != nil { // a node of another user reads its limit too
			return err
		}
	}
	file := filepath.Join(groups[parent], setting.file)
	if _, err := os.Stat(file); err != nil {
		return fmt.Errorf("%s is not enabled below %s", setting.file, parent)
	}
	return os.WriteFile(file, []byte(setting.value), 0)
}

// nearestParent returns the nearest cgroup of version 2 whose children can have a memory limit, or else the root. It is
// rarely the caller's own, because a cgroup with processes cannot give that controller to its children.
func nearestParent(root, dir string) string {
	for ; len(dir) > len(root); dir = filepath.Dir(dir) {
		enabled, err := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
		if err == nil && strings.Contains(string(enabled), "memory") {
			return dir
		}
	}
	return root
}

func (groups cgroups) remove() {
	for _, dir := range groups {
		_ = os.Remove(dir) // a cgroup that remains limits no other process
	}
}

// diskOf returns MAJOR:MINOR of the whole disk that stores a folder, because a cgroup cannot limit a partition.
func diskOf(dir string) (string, error) {
	number, err := exec.Command("findmnt", "-n", "-f", "-o", "MAJ:MIN", "-T", dir).Output()
	if err != nil {
		return "", fmt.Errorf("findmnt: %w", err)
	}
	device, err := filepath.EvalSymlinks("/sys/dev/block/" + strings.TrimSpace(string(number)))
	if err != nil {
		return "", errors.New(dir + " is not on a block device; set TMPDIR")
	}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	number, err = os.ReadFile(filepath.Join(device, "dev"))
	return strings.TrimSpace(string(number)), err
}
