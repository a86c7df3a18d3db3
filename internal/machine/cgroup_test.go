package machine

import (
	"errors"
	"math"
	"testing"
	"testing/fstest"
)

func TestCPULimitOfACgroup(t *testing.T) {
	const (
		v2      = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
		cpuset  = "35 30 0:31 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n"
		v1      = "36 30 0:32 /docker/a /sys/fs/cgroup/cpu,cpuacct ro master:9 - cgroup cgroup rw,cpu,cpuacct\n"
		v1Group = "5:cpuset:/\n4:cpu,cpuacct:/docker/a\n0::/\n"
	)
	none := math.Inf(1)
	quota := func(micros string) map[string]string {
		return map[string]string{"cpu,cpuacct/cpu.cfs_quota_us": micros, "cpu,cpuacct/cpu.cfs_period_us": "100000\n"}
	}
	for _, tt := range []struct {
		name, groups, mounts string
		files                map[string]string // below /sys/fs/cgroup
		want                 float64
	}{
		{"no Linux", "", "", nil, none},
		{"container", "0::/\n", v2, map[string]string{"cpu.max": "30000 100000\n"}, 0.3},
		{"container without a limit", "0::/\n", v2, map[string]string{"cpu.max": "max 100000\n"}, none},
		{"unit in a smaller slice", "0::/a.slice/b.service\n", v2,
			map[string]string{"a.slice/cpu.max": "75000 50000\n", "a.slice/b.service/cpu.max": "400000 100000\n"}, 1.5},
		{"outside of the namespace", "0::/../b\n", v2, map[string]string{"cpu.max": "30000 100000\n"}, none},
		{"version 1", v1Group, v2 + cpuset + v1, quota("50000\n"), 0.5},
		{"version 1 without a limit", v1Group, v1, quota("-1\n"), none},
		{"escaped mount", "4:cpu:/a b\\c\n", `36 30 0:32 /a\040b\134c /sys/fs/cgroup/c\040d rw - cgroup  rw,cpu` + "\n",
			map[string]string{"c d/cpu.cfs_quota_us": "50000", "c d/cpu.cfs_period_us": "100000"}, 0.5},
		{"second mount with the parent", "0::/a/b\n", "29 24 0:26 /a/b /run/own rw - cgroup2 none rw\n" + v2,
			map[string]string{"a/cpu.max": "30000 100000\n"}, 0.3},
		{"mount of another group", "4:cpu:/docker/ab\n", v1, quota("50000\n"), none},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":    {Data: []byte(tt.groups)},
			"proc/self/mountinfo": {Data: []byte(tt.mounts)},
		}
		for name, text := range tt.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		group, _ := findCgroup(root, "cpu")
		if got := group.cpuLimit(); got != tt.want {
			t.Errorf("%s: %v cores, want %v", tt.name, got, tt.want)
		}
	}
}

func TestMemoryLimitOfACgroup(t *testing.T) {
	const (
		v2   = "30 24 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
		v1   = "36 30 0:32 /pod/a /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
		unit = "0::/a.slice/b.service\n"
		none = math.MaxInt64
	)
	for _, tt := range []struct {
		name, groups, mounts string
		files                map[string]string // below /sys/fs/cgroup
		want                 int64
		fails                bool
	}{
		{"container", "0::/\n", v2, map[string]string{"memory.max": "4096\n", "memory.high": "max\n"}, 4096, false},
		{"no limit", unit, v2, map[string]string{"a.slice/memory.max": "max\n"}, none, false},
		{"MemoryHigh", unit, v2, map[string]string{"a.slice/b.service/memory.max": "8192", "a.slice/b.service/memory.high": "4096"}, 4096, false},
		{"MemoryHigh of the slice", unit, v2, map[string]string{"a.slice/b.service/memory.max": "8192", "a.slice/memory.high": "4096"}, 4096, false},
		{"version 1 beside version 2", "4:memory:/pod/a\n0::/\n", v2 + v1, map[string]string{"memory/memory.limit_in_bytes": "4096"}, 4096, false},
		{"invisible parent", "4:memory:/pod/a\n", v1, map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712",
			"memory/memory.stat": "cache 0\nhierarchical_memory_limit 4096\nhierarchical_memsw_limit 8192\n"}, 4096, false},
		{"chroot", unit, "", nil, none, true},
		{"unknown content", unit, v2, map[string]string{"a.slice/memory.max": "4K", "memory.max": "8192"}, 8192, true},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.groups)}, "proc/self/mountinfo": {Data: []byte(tt.mounts)}}
		for name, text := range tt.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		group, unmounted := findCgroup(root, "memory")
		got, err := group.memoryLimit()
		if err = errors.Join(unmounted, err); got != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s: %d bytes and the error %v, want %d", tt.name, got, err, tt.want)
		}
	}
}

func TestPausesLeaveHalfOfTheLimit(t *testing.T) {
	for limit, want := range map[float64]float64{0.25: 7, 1: 1, 2: 0, 32: 0, math.Inf(1): 0} {
		if got := pauseFactor(limit); got != want {
			t.Errorf("%v cores: factor %v, want %v", limit, got, want)
		}
	}
}
