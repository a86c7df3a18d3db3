package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/tempdir"
)

func TestMain(m *testing.M) {
	tempdir.AvoidFullDisk()
	rig.Main(m)
}

// launchWith starts the program through another one, such as nohup.
func launchWith(t *testing.T, wrapper []string, args ...string) *rig.Program {
	t.Helper()
	return rig.LaunchCommand(t, exec.Command(wrapper[0], slices.Concat(wrapper[1:], []string{rig.Binary(t)}, args)...))
}

// A signal also stops a node during its start, while it looks for a controller.
func TestStopsWhileItStarts(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "server", rig.Formatted(t, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0"))
	p.AwaitOutput("Listener")
	p.Send(syscall.SIGTERM)
	if all := p.AwaitExit(0); !strings.Contains(all, "Stopped during startup") {
		t.Error(all)
	}
}

// A second signal ends the process at once, also while a broker waits for its controllers.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	controller := rig.Launch(t, "server", rig.Formatted(t, "process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0"))
	controller.AwaitOutput("This node is the active controller")
	address := rig.BoundControllers.FindStringSubmatch(controller.Stdout.String())[1]
	p := rig.Launch(t, "server", rig.Formatted(t, "process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", "controller.quorum.bootstrap.servers="+address))
	p.AwaitOutput("Kafka Server started")
	controller.Kill()
	p.Send(syscall.SIGTERM)
	p.AwaitOutput("Shutting down")
	for !p.HasEnded() {
		p.Send(syscall.SIGINT)
		time.Sleep(10 * time.Millisecond) // try again, because the node ignores signals that arrive soon after SIGTERM
	}
	if all := p.AwaitExit(1); !strings.Contains(all, "Second signal") {
		t.Error(all)
	}
}

// If a broker cannot register, its last line of output names the addresses that it tried.
func TestNoControllerIsThere(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "server", rig.Formatted(t, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0", "initial.broker.registration.timeout.ms=50"))
	all := p.AwaitExit(1)
	at := strings.LastIndex(strings.TrimSpace(all), "\n")
	if last := all[at+1:]; !strings.HasPrefix(last, "gregor: the broker cannot join its cluster: ") || !strings.Contains(last, "127.0.0.1:1 are running") || !strings.Contains(last, node.ClusterID) {
		t.Errorf("the last line is %q of\n%s", last, all)
	}
}

// SIGHUP and SIGINT shut the node down cleanly. Under nohup, SIGHUP has no effect.
func TestHangUp(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "server", rig.Formatted(t))
	p.AwaitOutput("Kafka Server started")
	p.Send(syscall.SIGHUP)
	if all := p.AwaitExit(0); !strings.Contains(all, `{"signal": "hangup"}`) || !strings.Contains(all, "INFO Stopped") {
		t.Error(all)
	}

	p = launchWith(t, []string{"nohup"}, "server", rig.Formatted(t))
	p.AwaitOutput("Kafka Server started")
	p.Send(syscall.SIGHUP)
	p.Send(syscall.SIGINT)
	if all := p.AwaitExit(0); !strings.Contains(all, `{"signal": "interrupt"}`) || strings.Contains(all, "hangup") {
		t.Error(all)
	}
}

// SIGQUIT prints all goroutines, and the node continues.
func TestQuitPrintsAndGoesOn(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "server", rig.Formatted(t))
	p.AwaitOutput("Kafka Server started")
	p.Send(syscall.SIGQUIT)
	p.AwaitIn(&p.Stderr, "goroutine ")
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
}

// The node continues when the process that reads its log output ends.
func TestNobodyReadsTheLog(t *testing.T) {
	t.Parallel()
	p := startPiped(t, "server", rig.Formatted(t))
	p.await("Kafka Server started")
	p.pipe.Close()
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
}

// If other machines can connect to a listener without authentication, the node logs one warning. With
// gregor.require.authentication=true, it refuses to start.
func TestOpenListener(t *testing.T) {
	t.Parallel()
	const open = "listeners=PLAINTEXT://:0,CONTROLLER://127.0.0.1:0"
	file := rig.Formatted(t, open)
	p := rig.Launch(t, "server", file)
	p.AwaitOutput("Kafka Server started")
	p.Send(syscall.SIGTERM)
	if all := p.AwaitExit(0); strings.Count(all, "without authentication to PLAINTEXT://:0: give it SASL_SSL") != 1 {
		t.Error(all)
	}
	if all := rig.Launch(t, "server", file, "--override", "gregor.require.authentication=true").AwaitExit(1); !strings.Contains(all, "gregor.require.authentication: other machines can connect") {
		t.Error(all)
	}
}

// A node whose start fails after it has created its controller ends with the reason.
func TestStartFailsLate(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "audit.log")
	file := rig.Formatted(t, "gregor.audit.log.file="+log, "gregor.audit.log.topic=audit")
	if err := os.WriteFile(log+".sent", []byte("no position"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := rig.Launch(t, "server", file).AwaitExit(1); !strings.Contains(out, "remove the file") {
		t.Error(out)
	}
}
