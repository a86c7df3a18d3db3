package machine

import (
	"errors"
	"io/fs"
	"math"
	"runtime"
	"runtime/metrics"

	"github.com/pbnjay/memory"

	"github.com/gregorbroker/gregor/internal/fallback"
)

// Memory returns the memory of the machine or the limit of the process's cgroup, whichever is less, in bytes. It reads
// files, because the limit of a running container can change. It returns math.MaxInt64 if neither is known.
//
// After an error, the cgroup may have a lower limit. Its files may not exist, as is usual in a chroot. Other errors are
// also recorded as fallbacks, unless GOMEMLIMIT gives the size.
func Memory() (bytes int64, err error) {
	group, err := memoryGroup.get()
	bytes, unreadable := group.memoryLimit()
	if total := memory.TotalMemory(); total > 0 {
		bytes = min(bytes, int64(total))
	} else {
		recordUnknownMemory(errors.New("the system does not report its memory"))
	}
	if runtime.GOOS != "linux" {
		return bytes, nil
	}
	err = errors.Join(err, unreadable)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errUnmounted) {
		recordUnknownMemory(err)
	}
	return bytes, err
}

func recordUnknownMemory(err error) {
	goLimit := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(goLimit)
	if goLimit[0].Value.Uint64() == math.MaxInt64 {
		fallback.Record("buffers may be too large for the available memory", err,
			"Set GOMEMLIMIT to 60 % of the node's memory, and restart")
	}
}
