package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// freezableDisk mounts a file system, and returns a folder on it. It skips the test where this is not permitted.
func freezableDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	const script = `command -v fsfreeze && truncate -s 64M "$0/image" && mkfs.ext4 -q -O ^has_journal "$0/image" && mkdir "$0/disk" && mount -o loop "$0/image" "$0/disk"`
	if out, err := exec.Command("sh", "-c", script, dir).CombinedOutput(); err != nil {
		t.Skipf("no file system can be made and frozen: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(filepath.Join(dir, "disk"), syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return filepath.Join(dir, "disk", "data")
}

// freeze makes all writes to a disk of freezableDisk hang, until the result is called or the test ends. A process with such a
// write cannot end. Another process thaws the disk, so that this also happens if the test is killed.
func freeze(t *testing.T, dir string) (thaw func()) {
	t.Helper()
	guard := exec.Command("sh", "-c", `read line; fsfreeze -u "$0"`, filepath.Dir(dir))
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := guard.StdinPipe()
	if err = errors.Join(err, guard.Start()); err != nil {
		t.Fatal(err)
	}
	thaw = func() { _, _ = pipe.Close(), guard.Wait() } // a second call fails, and does nothing
	t.Cleanup(thaw)
	if out, err := exec.Command("fsfreeze", "-f", filepath.Dir(dir)).CombinedOutput(); err != nil {
		t.Skipf("fsfreeze: %v: %s", err, out)
	}
	return thaw
}

// After log.dir.failure.timeout.ms the partitions of a hung disk get other leaders. The broker then stops in order.
func TestHungDiskFails(t *testing.T) {
	t.Parallel()
	failHungDisk(t, 3000)
}

func failHungDisk(t *testing.T, timeoutMs int) {
	sick := freezableDisk(t)
	w, healthy := rig.OnTwoDisks(t, sick, map[string]string{"log.dir.failure.timeout.ms": strconv.Itoa(timeoutMs), "replica.lag.time.max.ms": "600000"})
	freeze(t, sick)
	w.HangWrites(sick)
	w.AwaitISR(2, "led", w.PartitionIn(sick, "led"), 2)
	w.AwaitISR(2, "followed", w.PartitionIn(sick, "followed"), 2)
	if err := w.Produce(1, "led", w.PartitionIn(sick, "led"), 10); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("a write to the failed disk: %v", err)
	}
	if strings.Contains(w.Brokers[1].Output(), `are offline {"dir": "`+healthy) {
		if timeoutMs > 20_000 {
			t.Fatal("the other disk has failed too")
		}
		failHungDisk(t, 3*timeoutMs) // a busy machine can delay any disk for seconds
		return
	}
	if p := w.State(2, "led", w.PartitionIn(healthy, "led")); p.Leader != 1 || !slices.Equal(p.ISR, []int32{1, 2}) {
		t.Errorf("on the other disk: %+v", p)
	}
	if err := w.Brokers[1].Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	rig.AwaitLine(t, w.Brokers[1], "INFO.*Stopped")
	if _, err := os.Stat(filepath.Join(healthy, logdir.CleanFile)); err != nil {
		t.Error("the other disk was not closed cleanly: ", err)
	}
}

// A node whose only disk hangs gives its partitions to other leaders, and ends.
func TestScaleOnlyDiskHangs(t *testing.T) {
	slow.Scale(t)
	t.Parallel()
	sick := freezableDisk(t)
	own := rig.InDirs(t, sick)
	own["log.dir.failure.timeout.ms"] = "2000"
	w := rig.NewWard(t, map[string]string{"broker.session.timeout.ms": "600000"}, own, nil)
	w.Create("t", 1, "1", 1, 2)
	w.Put(1, "t", 0, 10)
	freeze(t, sick)
	_, _ = w.Try(1, 100*time.Millisecond, w.ProduceRequest("t", 0, 1, 10)) // it hangs
	w.AwaitISR(2, "t", 0, 2)
	rig.AwaitLine(t, w.Brokers[1], "gregor: .*all log directories have failed.*has not answered")
}

// A broker starts without a disk whose writes hang.
func TestStartWhileADiskHangs(t *testing.T) {
	t.Parallel()
	sick := freezableDisk(t)
	w, healthy := rig.OnTwoDisks(t, sick, map[string]string{"log.dir.failure.timeout.ms": "3000"})
	if _, err := w.Brokers[1].Term(time.Minute); err != nil {
		t.Fatal(err)
	}
	freeze(t, sick)
	if err := w.Brokers[1].Start(); err != nil {
		t.Fatal(err)
	}
	rig.AwaitLine(t, w.Brokers[1], "ERROR.*Cannot use a log directory.*has not answered")
	w.AwaitISR(2, "followed", w.PartitionIn(healthy, "followed"), 1, 2)
	w.AwaitISR(2, "followed", w.PartitionIn(sick, "followed"), 2)
}

func TestControllerWithAHungDiskEnds(t *testing.T) {
	t.Parallel()
	sick := freezableDisk(t)
	ctrl := rig.ControllerOn(t, sick, "4000")
	freeze(t, sick)
	rig.AwaitLine(t, ctrl, "Shutting down after a failure.*the directory of the metadata log has failed.*has not answered")
}
