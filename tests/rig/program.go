package rig

import (
	"context"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
)

// Main is the TestMain of a package that starts nodes or runs the program.
func Main(m *testing.M) {
	os.Setenv("JDK_JAVA_OPTIONS", "-Duser.home="+os.DevNull+" -Djava.home="+os.DevNull) // hides the JAAS files of this machine
	defer node.Clean()
	m.Run()
}

// Binary returns the path of the program gregor.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := node.Build()
	Must(t, err)
	return path
}

// Command runs a client command inside the test's process, and returns its output.
func Command(t testing.TB, cmd *cobra.Command, broker string, args ...string) (string, error) {
	return commandOver(t, cmd, broker, args, func(ctx context.Context, address string) (net.Conn, error) {
		return loopback.DialContext(ctx, "tcp", address)
	})
}

// CommandAt is Command for a broker of the cluster.
func (r *Rig) CommandAt(broker int, cmd *cobra.Command, args ...string) (string, error) {
	return commandOver(r.T, cmd, r.Addresses(broker).Client, args, r.Dial)
}

func commandOver(t testing.TB, cmd *cobra.Command, broker string, args []string, connect func(context.Context, string) (net.Conn, error)) (string, error) {
	return CommandWith(t, dial.Connection{Brokers: []string{broker}, Dialer: &conn.Dialer{Timeout: timeLimit, Connect: connect}}, cmd, args...)
}

// CommandWith is Command for a connection with its own addresses and login.
func CommandWith(t testing.TB, c dial.Connection, cmd *cobra.Command, args ...string) (string, error) {
	var out Output
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(append([]string{}, args...)) // with nil, cobra would read the arguments of the test
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(cli.WithConnection(Context(t), c))
	return out.String(), err
}

// Output collects text. It is safe for concurrent use.
type Output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Program is a run of gregor. It is killed at the end of the test.
type Program struct {
	T              *testing.T
	Args           []string
	Stdout, Stderr Output

	process node.Process
	done    chan struct{} // closed when code is set
	code    int
}

// Launch starts gregor. A simulated test has only the commands format and server.
func Launch(t *testing.T, args ...string) *Program {
	t.Helper()
	return LaunchCommand(t, exec.Command(Gregor(t).Server("").Path, args...))
}

// LaunchCommand starts a prepared command. It collects the standard output, unless the command has one.
func LaunchCommand(t *testing.T, cmd *exec.Cmd) *Program {
	t.Helper()
	p := &Program{T: t, Args: cmd.Args, done: make(chan struct{})}
	if cmd.Stderr = &p.Stderr; cmd.Stdout == nil {
		cmd.Stdout = &p.Stdout
	}
	sw := Gregor(t)
	if sw.Machine == nil {
		// Under nohup, a child would ignore SIGHUP like its parent. A signal that the parent handles has its default action there.
		handled := make(chan os.Signal, 1)
		signal.Notify(handled, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT)
		defer signal.Stop(handled)
	}
	var err error
	p.process, err = sw.On().Start(cmd)
	Must(t, err)
	go func() {
		defer close(p.done)
		p.code = p.process.Wait()
	}()
	t.Cleanup(p.Kill)
	return p
}

// PID returns the id of a child process.
func (p *Program) PID() int { return p.process.PID() }

// Send sends a signal, unless the program has ended.
func (p *Program) Send(sig syscall.Signal) {
	p.T.Helper()
	Must(p.T, p.process.Signal(sig))
}

// Kill sends SIGKILL, and waits for the end.
func (p *Program) Kill() {
	p.Send(syscall.SIGKILL)
	<-p.done
}

// HasEnded reports whether the program has ended, and all its output is collected.
func (p *Program) HasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// AwaitIn waits until one of the program's outputs has all texts, in any order.
func (p *Program) AwaitIn(o *Output, texts ...string) {
	p.T.Helper()
	p.await(timeLimit, texts, func() bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(o.String(), text) })
	})
}

// AwaitOutput is AwaitIn for the standard output.
func (p *Program) AwaitOutput(texts ...string) { p.T.Helper(); p.AwaitIn(&p.Stdout, texts...) }

// AwaitLine waits for 25 seconds until the standard output matches an expression. So the test fails if a tested time
// limit has its default of 30 seconds.
func (p *Program) AwaitLine(expression string) {
	p.T.Helper()
	line := regexp.MustCompile("(?m)" + expression)
	p.await(25*time.Second, expression, func() bool { return line.MatchString(p.Stdout.String()) })
}

func (p *Program) await(limit time.Duration, what any, printed func() bool) {
	p.T.Helper()
	if Within(limit, func() bool { return p.HasEnded() || printed() }); !printed() {
		p.T.Fatalf("%v never said %q:\n%s%s", p.Args, what, &p.Stdout, &p.Stderr)
	}
}

// ExitCode waits for the end of the program. The code is -1 if a signal has ended it.
func (p *Program) ExitCode() int {
	p.T.Helper()
	select {
	case <-p.done:
	case <-time.After(clusterLimit):
		p.T.Fatalf("%v does not end:\n%s%s", p.Args, &p.Stdout, &p.Stderr)
	}
	return p.code
}

// AwaitAnyExit waits for the end of the program, and returns both outputs.
func (p *Program) AwaitAnyExit() string {
	p.T.Helper()
	p.ExitCode()
	return p.Stdout.String() + p.Stderr.String()
}

// AwaitExit is like AwaitAnyExit, and checks the exit code.
func (p *Program) AwaitExit(code int) string {
	p.T.Helper()
	all := p.AwaitAnyExit()
	if p.code != code {
		p.T.Fatalf("%v ended with code %d, want %d:\n%s", p.Args, p.code, code, all)
	}
	return all
}

var boundHTTP = regexp.MustCompile(`HTTP port.*"bound": "([^"]+)"`)

// Page returns the status and the body of a page on a node's HTTP port.
func (p *Program) Page(path string) (int, string) {
	p.T.Helper()
	at := boundHTTP.FindStringSubmatch(p.Stdout.String())
	if at == nil {
		p.T.Fatalf("no HTTP port in\n%s", &p.Stdout)
	}
	status, body, err := loopback.Get("http://" + at[1] + path)
	Must(p.T, err)
	return status, body
}
