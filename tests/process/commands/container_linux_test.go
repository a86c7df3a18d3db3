package commands

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A container's broker waits after it has closed its logs, so a second signal then interrupts no shutdown.
func TestSecondSignalAfterTheShutdownOfAContainer(t *testing.T) {
	t.Parallel()
	asProcess1 := func(args ...string) *exec.Cmd {
		cmd := exec.Command(rig.Binary(t), args...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
		return cmd
	}
	if err := asProcess1("version").Run(); err != nil {
		t.Skip("a PID namespace cannot be created: ", err)
	}
	successor := rig.Launch(t, "server", rig.Formatted(t))
	successor.AwaitOutput("Kafka Server started")
	address := rig.BoundControllers.FindStringSubmatch(successor.Stdout.String())[1]
	for i, second := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP} {
		file := rig.Formatted(t, "process.roles=broker", fmt.Sprint("node.id=", 2+i), "listeners=PLAINTEXT://127.0.0.1:0",
			"controller.quorum.bootstrap.servers="+address)
		p := rig.LaunchCommand(t, asProcess1("server", file))
		p.AwaitOutput("Kafka Server started")

		p.Send(syscall.SIGTERM)
		p.AwaitOutput("Waiting for clients to discover the other brokers")
		time.Sleep(500 * time.Millisecond) // an earlier signal would count as a copy of the first one
		p.Send(second)
		if all := p.AwaitExit(0); strings.Contains(all, "without a clean shutdown") {
			t.Errorf("%v: %s", second, all)
		}
	}
}
