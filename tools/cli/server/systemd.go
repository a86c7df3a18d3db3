package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node"
)

const (
	// startReportInterval is the time between two reports of a node that is starting.
	startReportInterval = 2 * time.Second
	// startExtension is the time for which systemd must wait after each of these reports.
	startExtension = time.Minute
	// notifyTimeout limits a write to the socket, which blocks if systemd does not read.
	notifyTimeout = 5 * time.Second
)

// startUnderSystemd calls start, with the reports that a unit with Type=notify needs. The recovery of large logs has
// no time limit, so it extends the unit's timeout until the start has ended.
func startUnderSystemd(ctx context.Context, start startFunc, o node.Options) (node.Running, error) {
	var reporter sync.WaitGroup
	ended := make(chan struct{})
	reporter.Go(func() {
		for waited := time.Duration(0); ; waited += startReportInterval {
			state := fmt.Sprintf("STATUS=Starting for %v: recovering the logs, or waiting for the controllers\nEXTEND_TIMEOUT_USEC=%d",
				waited, startExtension.Microseconds())
			if !notifySystemd(o.Log, state) {
				return
			}
			select {
			case <-time.After(startReportInterval):
			case <-ended:
				return
			}
		}
	})
	n, err := start(ctx, o)
	close(ended)
	reporter.Wait() // a late report would replace the status below
	if err != nil {
		notifySystemd(o.Log, "STATUS=Startup failed; see the log")
		if os.Getenv("NOTIFY_SOCKET") != "" {
			err = withSandboxHint(err, o.Config.AllDirs())
		}
		return nil, err
	}
	notifySystemd(o.Log, fmt.Sprintf("READY=1\nSTATUS=Serving as node %d", o.Config.ID))
	return n, nil
}

// withSandboxHint adds the fix to an error about a folder that the unit of deploy/systemd hides or protects.
func withSandboxHint(err error, dirs []string) error {
	for _, dir := range dirs {
		hidden := slices.ContainsFunc([]string{"/home/", "/root/", "/tmp/", "/var/tmp/"}, func(p string) bool { return strings.HasPrefix(dir, p) })
		switch {
		case !strings.Contains(err.Error(), dir):
		case hidden:
			return fmt.Errorf("%w. gregor.service hides /home, /root and /tmp from the node: keep the data elsewhere", err)
		case errors.Is(err, syscall.EROFS):
			return fmt.Errorf("%w. gregor.service needs ReadWritePaths=%s: add it with systemctl edit gregor", err, dir)
		}
	}
	return err
}

// stopUnderSystemd is Node.Stop with a report to systemd.
func stopUnderSystemd(n node.Running, log node.Log) error {
	notifySystemd(log, "STOPPING=1\nSTATUS=Shutting down")
	return n.Stop()
}

// notifySystemd sends lines of sd_notify(3), and reports whether they were sent. Without systemd it does nothing.
func notifySystemd(log node.Log, state string) bool {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return false
	}
	c, err := net.Dial("unixgram", socket)
	if err == nil {
		defer c.Close()
		_ = c.SetWriteDeadline(time.Now().Add(notifyTimeout)) // it fails only on a closed socket
		_, err = c.Write([]byte(state))
	}
	if err != nil {
		log.Warn("Cannot report the node's state to systemd; check NOTIFY_SOCKET", zap.Error(err))
	}
	return err == nil
}
