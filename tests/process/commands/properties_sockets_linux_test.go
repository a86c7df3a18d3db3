package commands

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/tests/rig"
)

// sockets calls f with a copy of each socket of the process. It returns an error if this system does not
// permit that.
func sockets(p *rig.Program, f func(fd int)) error {
	pidfd, err := unix.PidfdOpen(p.PID(), 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	files := fmt.Sprintf("/proc/%d/fd/", p.PID())
	entries, err := os.ReadDir(files)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if to, err := os.Readlink(files + e.Name()); err != nil || !strings.HasPrefix(to, "socket:") {
			continue // also if the process has closed the file meanwhile
		}
		n, _ := strconv.Atoi(e.Name())
		fd, err := unix.PidfdGetfd(pidfd, n, 0)
		if err == unix.EBADF {
			continue
		}
		if err != nil {
			return err
		}
		f(fd)
		unix.Close(fd)
	}
	return nil
}

// receiveBuffers returns the sizes of the receive buffers of all sockets.
func receiveBuffers(p *rig.Program) ([]int, error) { return buffers(p, unix.SO_RCVBUF) }

// buffers returns the sizes of the buffers of all sockets. The option is SO_RCVBUF or SO_SNDBUF. Linux doubles
// the size that a program sets.
func buffers(p *rig.Program, option int) (sizes []int, err error) {
	err = sockets(p, func(fd int) {
		size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option)
		sizes = append(sizes, size/2)
	})
	return sizes, err
}

func TestSocketKeysHaveAnEffect(t *testing.T) {
	t.Parallel()
	b := rig.StartBroker(t, "socket.receive.buffer.bytes=70000", "socket.send.buffer.bytes=60000", "socket.listen.backlog.size=2000")
	if _, ok := b.Connects(); !ok {
		t.Fatal("no connection")
	}
	sizes, err := receiveBuffers(b.Program)
	if err != nil {
		t.Skip("the sockets of another process cannot be opened: ", err)
	}
	if !slices.Contains(sizes, 70000) {
		t.Errorf("the connections have receive buffers of %v bytes", sizes)
	}
	if sizes, err := buffers(b.Program, unix.SO_SNDBUF); err != nil || !slices.Contains(sizes, 60000) {
		t.Errorf("the connections have send buffers of %v bytes: %v", sizes, err)
	}
	most, err := os.ReadFile("/proc/sys/net/core/somaxconn")
	if err != nil {
		t.Fatal(err)
	}
	want, _ := strconv.Atoi(strings.TrimSpace(string(most)))
	want = min(want, 2000)
	var backlogs []int
	err = sockets(b.Program, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && info.State == unix.BPF_TCP_LISTEN {
			backlogs = append(backlogs, int(info.Sacked)) // for a listener, this is the length of the queue
		}
	})
	if err != nil || !slices.Contains(backlogs, want) {
		t.Errorf("the listeners have queues for %v connections, want %d: %v", backlogs, want, err)
	}
}

// Only the connections that copy partitions have this receive buffer, and each fetcher has one connection.
func TestFetchersHaveTheirReceiveBuffer(t *testing.T) {
	t.Parallel()
	first := rig.StartBroker(t)
	second := first.StartSecond("num.replica.fetchers=2", "replica.socket.receive.buffer.bytes=90000")
	for i := range 8 { // enough for both fetchers to get a topic
		first.CreateOn("copied-"+strconv.Itoa(i), 1, 2)
	}
	rig.Await(t, func() error {
		sizes, err := receiveBuffers(second.Program)
		if err != nil {
			t.Skip("the sockets of another process cannot be opened: ", err)
		}
		if len(slices.DeleteFunc(slices.Clone(sizes), func(size int) bool { return size != 90000 })) != 2 {
			return fmt.Errorf("the receive buffers have %v bytes, want two with 90000", sizes)
		}
		return nil
	})
}
