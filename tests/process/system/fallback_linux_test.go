package system

import (
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/tests/rig"
	commands "github.com/gregorbroker/gregor/tools/cli"
)

// refuseInChildren makes a system call fail with EPERM in the processes that this goroutine starts from now on. The
// filter belongs to the thread, which ends with the goroutine.
func refuseInChildren(t *testing.T, call uint32) {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // loads the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	rig.Must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		t.Fatal(errno)
	}
}

func TestRefusedSystemCallIsLoggedOnceAndNoted(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, nil)
	ctx := rig.Context(t)
	producer := rig.Client(t, srv, kgo.AllowAutoTopicCreation())
	rig.Must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
	readOldRecord := func() (report string) {
		rig.Must(t, srv.Start())
		for range 3 {
			rig.AwaitRecords(t, ctx, srv, "t", 1)
		}
		report, _ = rig.Command(t, commands.DoctorCommand(), srv.Addr()) // a full disk would be a finding
		rig.Stop(t, srv)
		return report
	}
	rig.Stop(t, srv)
	refuseInChildren(t, unix.SYS_CACHESTAT) // as under an older unit
	if all := readOldRecord() + srv.Output(); strings.Contains(all, "not permitted") {
		t.Errorf("with mincore alone: %s", all)
	}
	refuseInChildren(t, unix.SYS_MINCORE)
	if report := readOldRecord(); !strings.Contains(report, "mincore: operation not permitted. Allow mincore") {
		t.Errorf("doctor does not name the call: %s", report)
	}
	rig.LoggedOnce(t, srv, "Allow mincore")
}
