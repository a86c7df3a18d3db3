package commands

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// shellSession is a script in a session of its own, in which $0 is gregor.
type shellSession struct {
	*rig.Program
	temp     string
	keyboard *os.File // nil without a terminal
}

func startShell(t *testing.T, hasTerminal bool, script string, args ...string) *shellSession {
	s := &shellSession{temp: t.TempDir() + "/with space"}
	rig.Must(t, os.Mkdir(s.temp, 0o700))
	cmd := exec.Command("setsid")
	cmd.Env = append(os.Environ(), "TMPDIR="+s.temp)
	if hasTerminal {
		open := func(name string) *os.File {
			f, err := os.OpenFile(name, os.O_RDWR|syscall.O_NOCTTY, 0)
			rig.Must(t, err)
			t.Cleanup(func() { f.Close() })
			return f
		}
		s.keyboard = open("/dev/ptmx")
		rig.Must(t, unix.IoctlSetPointerInt(int(s.keyboard.Fd()), unix.TIOCSPTLCK, 0))
		number, err := unix.IoctlGetInt(int(s.keyboard.Fd()), unix.TIOCGPTN)
		rig.Must(t, err)
		cmd.Stdin = open(fmt.Sprint("/dev/pts/", number))
		cmd.Args = append(cmd.Args, "--ctty")
	}
	cmd.Args = append(append(cmd.Args, "--wait", "sh", "-c", script, rig.Binary(t)), args...)
	s.Program = rig.LaunchCommand(t, cmd)
	return s
}

// pid waits for a line such as "child 123". The process is killed at the end of the test.
func (s *shellSession) pid(name string) (pid int) {
	line := name + ` (\d+)\n`
	s.AwaitLine(line)
	_, err := fmt.Sscan(regexp.MustCompile(line).FindStringSubmatch(s.Stdout.String())[1], &pid)
	rig.Must(s.T, err)
	process, err := os.FindProcess(pid) // a pidfd, which never names a later process
	rig.Must(s.T, err)
	s.T.Cleanup(func() { _ = process.Kill() })
	return pid
}

func isRunning(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func (s *shellSession) hasFiles() bool {
	entries, err := os.ReadDir(s.temp)
	rig.Must(s.T, err)
	return len(entries) > 0
}

func TestRunGivesItsCommandAClusterAndPassesItsStatusOn(t *testing.T) {
	t.Parallel()
	const command = `"$0" produce orders >/dev/null 2>&1
		"$0" consume orders 2>/dev/null; echo "$TMPDIR $SCHEMA_REGISTRY_URL"; exit 7`
	s := startShell(t, false, `export GREGOR_PROFILE=absent
		echo hello | "$0" run --nodes 3 --topic orders:6 --tls --user 'ann:a\ä"' -- sh -c "$1" "$0"`, command)
	s.AwaitExit(7)
	s.AwaitOutput("hello\n" + s.temp + " https://127.0.0.1:")
	if s.hasFiles() || s.Stderr.String() != "" {
		t.Errorf("want no file and no message, got files: %v, and %q", s.hasFiles(), &s.Stderr)
	}
}

func TestRunNamesMistakes(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"--":                          "no command follows",
		"--nodes 0 true":              "give 1 to 100",
		"--topic orders:0 true":       "at least 1 partition",
		"--topic a/b true":            "INVALID_TOPIC",
		"--user alice true":           "a name and a password",
		"--override no.such=1 true":   "no.such",
		"--override listeners=x true": "the option listen",
		"--override log.dir=x true":   "the temporary directory",
		"--override node.id=7 true":   "the option nodes",
	} {
		s := startShell(t, false, `"$0" run `+line)
		if s.ExitCode() == 0 || !strings.Contains(s.Stderr.String(), want) || s.hasFiles() {
			t.Errorf("run %s: want a failure with %q and no file, got %q", line, want, &s.Stderr)
		}
	}
}

func TestRunExplainsWhyItsCommandDoesNotStart(t *testing.T) {
	t.Parallel()
	s := startShell(t, false, `exec 2>&1; cd "$1"; echo true >script; "$0" run ./script; echo $?; chmod +x script
		"$0" run ./script; echo $?; "$0" run ./missing; echo $?; TMPDIR=a,b "$0" run true`, t.TempDir())
	s.AwaitLine(`executable.*\n126\n.*#!.*\n126\n.*\n127\n.*set TMPDIR`)
	if s.AwaitExit(1); s.hasFiles() {
		t.Error("the data is left")
	}
}

// family leaves an orphan, a child without variables, and a daemon. It exits at SIGUSR1.
const family = `trap 'exit 0' USR1; echo "gregor $PPID"; (sleep 600 & echo "orphan $!")
	(env -i sleep 600 & echo "bare $!"; wait) &
	setsid sh -c 'echo "daemon $$"; exec sleep 600 >/dev/null 2>&1' &
	echo "command $$"; wait`

func TestRunLeavesNothing(t *testing.T) {
	t.Parallel()
	for _, end := range []struct {
		verb, victim string
		signal       syscall.Signal
	}{
		{"run", "command", syscall.SIGUSR1}, {"run", "gregor", syscall.SIGTERM}, {"run", "gregor", syscall.SIGKILL},
		{"run", "parent", syscall.SIGKILL}, {"chaos", "gregor", syscall.SIGKILL},
	} {
		for _, hasTerminal := range []bool{false, true} {
			t.Run(fmt.Sprint(end, hasTerminal), func(t *testing.T) {
				port, err := node.FreePortRange(3)
				rig.Must(t, err)
				// The session's leader stays, because its exit would send SIGHUP to all processes.
				const leader = `echo "leader $$"; sh -c "$1" "$0" "$2"; exec sleep 600`
				parent := fmt.Sprintf(`echo "parent $$"; "$0" %s --listen 127.0.0.1:%d sh -c "$1"; :`, end.verb, port)
				s := startShell(t, hasTerminal, leader, parent, family)
				pids := map[string]int{}
				for name := range strings.FieldsSeq("leader parent gregor orphan bare daemon command") {
					pids[name] = s.pid(name)
				}
				if !s.hasFiles() {
					t.Fatal("the data is not in the temporary folder")
				}
				rig.Must(t, syscall.Kill(pids[end.victim], end.signal))
				for name := range strings.FieldsSeq("gregor orphan bare command") {
					rig.Until(t, "the end of "+name, func() bool { return !isRunning(pids[name]) })
				}
				rig.Until(t, "an empty folder", func() bool { return !s.hasFiles() })
				if !isRunning(pids["daemon"]) || !isRunning(pids["leader"]) {
					t.Error("a process outside the command was killed")
				}
			})
		}
	}
}

func TestRunLeavesTheTerminalAndCtrlCToItsCommand(t *testing.T) {
	t.Parallel()
	const command = `trap 'echo interrupted; go=1' INT; echo "gregor $PPID"; until [ "$go" ]; do sleep 0.05; done
		echo asks; read -r name; "$0" topic create "${name:-unnamed}" -b "$KAFKA_BROKERS" && exit 5`
	for _, hasTerminal := range []bool{true, false} {
		s := startShell(t, hasTerminal, `exec "$0" run sh -c "$1" "$0"`, command)
		if pid := s.pid("gregor"); hasTerminal {
			fmt.Fprint(s.keyboard, "\x03")
			s.AwaitOutput("asks")
			fmt.Fprintln(s.keyboard, "typed")
		} else {
			rig.Must(t, syscall.Kill(pid, syscall.SIGINT))
		}
		out := s.AwaitExit(5)
		if strings.Count(out, "interrupted") != 1 || strings.Contains(out, "typed") != hasTerminal {
			t.Errorf("with terminal %v: want one interrupt, and the typed name:\n%s", hasTerminal, out)
		}
	}
}

func TestRunLetsCtrlCStopTheCallingScript(t *testing.T) {
	t.Parallel()
	const script = `"$0" run cat; echo continued`
	s := startShell(t, true, `exec bash -c "$1" "$0"`, script)
	fmt.Fprintln(s.keyboard, "started")
	s.AwaitOutput("started")
	fmt.Fprint(s.keyboard, "\x03")
	if out := s.AwaitAnyExit(); strings.Contains(out, "continued") || s.hasFiles() {
		t.Errorf("want a stopped script and no file, got %q", out)
	}
}

// A forked child of a test may keep the standard input open.
func TestRunWithoutACommandEndsWithItsParent(t *testing.T) {
	t.Parallel()
	s := startShell(t, false, `echo "parent $$"; exec 3>&1
		sh -c 'echo "holder $$" >&3; exec sleep 600' | "$0" run & echo "gregor $!"; wait`)
	s.pid("holder")
	gregor := s.pid("gregor")
	s.AwaitOutput("bootstrapServers")
	rig.Must(t, syscall.Kill(s.pid("parent"), syscall.SIGKILL))
	rig.Until(t, "the end of gregor and its files", func() bool { return !isRunning(gregor) && !s.hasFiles() })
}

func TestRunAppliesTheFileOfProduction(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/cluster.yaml"
	rig.Must(t, os.WriteFile(file, []byte(`
topics: [{name: orders, replicas: 3, config: {min.insync.replicas: 2, remote.storage.enable: true}}]
queues: [{name: packers, topics: [orders]}]
users: [{name: shop, passwordFile: only-in-production}]
acls: [{principal: "User:shop", operations: [write], topic: orders}]`), 0o600))
	for flags, want := range map[string]string{
		`-- sh -c 'echo job | "$0" produce orders && "$0" export' "$0"`:             "name: packers",
		`--tls --user admin:a --user shop:b -- "$0" export`:                         "User:shop",
		`<<END` + "\n" + `{"op":"leader","topic":"orders","partition":0}` + "\nEND": `{"node":1}`,
	} {
		out, err := exec.Command("sh", "-c", `"$0" run --apply "$1" `+flags, rig.Binary(t), file).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", flags, err, out)
		}
	}
}
