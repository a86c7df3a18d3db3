package machine

import (
	"errors"
	"math"
	"os"
	"runtime/metrics"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/gregorbroker/gregor/internal/fallback"
)

// Memory returns the memory of the machine or the limit of the process's cgroup, whichever is less, in bytes. It
// returns math.MaxInt64 if neither is known. The result `unmounted` says that the files of the cgroup do not exist, as
// is usual in a chroot. Other errors are recorded as fallbacks, unless GOMEMLIMIT gives the size.
func Memory() (bytes int64, unmounted error) {
	memory := uint64(math.MaxInt64)
	if n, err := memlimit.FromSystem(); err == nil {
		memory = min(memory, n)
	} else {
		recordUnknownMemory(errors.New("the system does not report its memory"))
	}
	switch n, err := memlimit.FromCgroup(); {
	case err == nil:
		memory = min(memory, n)
	case errors.Is(err, memlimit.ErrNoLimit):
	case errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	case errors.Is(err, os.ErrNotExist), strings.HasSuffix(err.Error(), "mount found"): // the library has no sentinel
		unmounted = err
	default:
		recordUnknownMemory(err)
	}
	return int64(memory), unmounted
}

func recordUnknownMemory(err error) {
	goLimit := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(goLimit)
	if goLimit[0].Value.Uint64() == math.MaxInt64 {
		fallback.Record("buffers may be too large for the available memory", err,
			"Set GOMEMLIMIT to 60 % of the node's memory, and restart")
	}
}
