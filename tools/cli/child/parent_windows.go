package child

import (
	"os"

	"golang.org/x/sys/windows"
)

// AfterParentExits calls f when the process that has started gregor has ended.
func AfterParentExits(f func()) {
	parent, err := windows.OpenProcess(windows.SYNCHRONIZE, false, uint32(os.Getppid()))
	if err != nil { // a launcher has detached gregor, or belongs to the system
		return
	}
	go func() {
		defer windows.CloseHandle(parent)
		if _, err := windows.WaitForSingleObject(parent, windows.INFINITE); err == nil {
			f()
		}
	}()
}
