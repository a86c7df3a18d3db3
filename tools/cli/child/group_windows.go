package child

import (
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

const tempVariable = "TMP"

// TerminateNotice says what Terminate does.
const TerminateNotice = "killing the command and its children, because Windows has no SIGTERM"

// group is a job object with a command and the processes that it starts. Windows kills them when the job's
// handle is closed, and so also when gregor is killed.
type group struct{ job windows.Handle }

// startGroup suspends the command until it belongs to the job, because an earlier child would stay outside.
func startGroup(cmd *exec.Cmd, mode Mode, _ string) (*group, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, os.NewSyscallError("CreateJobObject", err)
	}
	g := &group{job}
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED}
	if mode == Background {
		cmd.SysProcAttr.CreationFlags |= windows.CREATE_NEW_PROCESS_GROUP
	}
	if err = cmd.Start(); err != nil {
		g.kill()
		return nil, err
	}
	pid := uint32(cmd.Process.Pid)
	if err = g.add(pid); err == nil {
		err = resume(pid)
	}
	if err != nil {
		g.kill()
		_ = cmd.Process.Kill() // the first error says more
		_ = cmd.Wait()
		return nil, err
	}
	return g, nil
}

// jobLimits is global because Windows gets its address as a number, and a stack can move.
var jobLimits = windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
	BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{
		// A daemon may ask to leave the job, as it may leave a process group on Unix.
		LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK,
	},
}

func (g *group) add(pid uint32) error {
	_, err := windows.SetInformationJobObject(g.job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&jobLimits)), uint32(unsafe.Sizeof(jobLimits)))
	if err != nil {
		return os.NewSyscallError("SetInformationJobObject", err)
	}
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, pid)
	if err != nil {
		return os.NewSyscallError("OpenProcess", err)
	}
	defer windows.CloseHandle(process)
	return os.NewSyscallError("AssignProcessToJobObject", windows.AssignProcessToJobObject(g.job, process))
}

// resume starts the first thread of a suspended process. os/exec does not keep the handle of that thread.
func resume(pid uint32) error {
	threads, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return os.NewSyscallError("CreateToolhelp32Snapshot", err)
	}
	defer windows.CloseHandle(threads)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	err = windows.Thread32First(threads, &entry)
	for err == nil && entry.OwnerProcessID != pid {
		err = windows.Thread32Next(threads, &entry)
	}
	if err != nil {
		return os.NewSyscallError("Thread32Next", err)
	}
	thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, entry.ThreadID)
	if err != nil {
		return os.NewSyscallError("OpenThread", err)
	}
	defer windows.CloseHandle(thread)
	_, err = windows.ResumeThread(thread)
	return os.NewSyscallError("ResumeThread", err)
}

// Terminate kills the processes. A group can receive only Ctrl+Break, at which a JVM prints its threads and continues.
func (g *group) Terminate() {
	_ = windows.TerminateJobObject(g.job, TerminatedStatus) // the report names a command that has not exited
}

// kill must be the last call.
func (g *group) kill() {
	g.Terminate()
	_ = windows.CloseHandle(g.job) // it fails only for an invalid handle
}

// IsEmpty is called after Terminate, which no process can handle or postpone.
func (*group) IsEmpty() bool { return true }

// PassKey does nothing, because the console sends Ctrl+C to a command in the foreground too.
func (*group) PassKey(syscall.Signal) {}

// killLeftovers does nothing, because the job has ended with gregor.
func killLeftovers(int, int, string) {}

func session() int { return 0 }

func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
}
