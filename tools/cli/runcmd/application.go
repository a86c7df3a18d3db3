package runcmd

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/tools/cli/child"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// These are the exit statuses of a shell.
const cannotStartStatus, notFoundStatus = 126, 127

// ending says how the command has ended, or why it was not started.
type ending struct {
	status int
	signal os.Signal
}

// dieOfInterrupt ends this process with SIGINT. After any exit status, bash would assume that the program has handled
// Ctrl+C, and go on with its script. The function returns on Windows, and in the first process of a container.
func dieOfInterrupt() {
	signal.Reset(os.Interrupt)
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Pid != 1 && self.Signal(os.Interrupt) == nil {
		time.Sleep(time.Second) // another thread may get the signal
	}
}

// runApplication runs the command beside a new cluster. The cluster outlives all its processes, so that they can
// close their clients.
func runApplication(
	ctx context.Context, o setup, args []string, guard *child.Guard, signals <-chan os.Signal,
) (_ ending, err error) {
	starting, stop := untilSignal(ctx, signals, true)
	c, err := o.start(starting)
	if err == nil {
		defer func() { err = errors.Join(err, c.Close()) }()
	}
	if s := stop(); s != nil {
		return ending{child.SignalStatus(s.(syscall.Signal)), s}, nil
	}
	if err != nil {
		return ending{}, err
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if cmd.Env, err = addressesOf(c).variables(guard, o.Users); err != nil {
		return ending{}, err
	}
	p, err := guard.Start(cmd, child.Foreground)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return ending{status: notFoundStatus}, err
	} else if err != nil {
		return ending{status: cannotStartStatus}, err
	}
	awaitExit(p, signals)
	p.Kill()
	return ending{p.Status(), p.Signal()}, nil
}

// untilSignal returns a context that ends at a signal. The function ends it too, and returns that signal or nil.
func untilSignal(ctx context.Context, signals <-chan os.Signal, endsAtKeys bool) (context.Context, func() os.Signal) {
	ctx, cancel := context.WithCancel(ctx)
	received := make(chan os.Signal, 1)
	go func() {
		defer close(received)
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case s := <-signals:
				if endsAtKeys || !isKey(s) {
					received <- s
					cancel()
				}
			}
		}
	}()
	return ctx, func() os.Signal {
		cancel()
		return <-received
	}
}

// variables let gregor's own commands log in as the first user.
func (a addresses) variables(guard *child.Guard, users []cluster.User) ([]string, error) {
	variables := []string{"SCHEMA_REGISTRY_URL=" + a.SchemaRegistryURL}
	var security []string
	protocol := "PLAINTEXT"
	if a.CAFile != "" {
		protocol = "SSL"
		security = append(security, "ssl.ca.location="+a.CAFile)
		variables = append(variables, "KAFKA_SSL_CA_LOCATION="+a.CAFile)
	}
	if len(users) > 0 {
		protocol = "SASL_" + protocol
		security = append(security,
			"sasl.mechanism=SCRAM-SHA-512", "sasl.username="+users[0].Name, "sasl.password="+users[0].Password)
	}
	ofCluster, err := guard.ClusterVariables(a.BootstrapServers, append(security, "security.protocol="+protocol)...)
	return append(variables, ofCluster...), err
}

// awaitExit returns when all processes have exited, or have had their time after one SIGTERM.
func awaitExit(p *child.Process, signals <-chan os.Signal) {
	var overdue <-chan time.Time
	terminate := func() {
		if overdue == nil {
			p.Terminate()
			overdue = time.After(child.ExitTime)
		}
	}
	for {
		select {
		case s := <-signals:
			if isKey(s) {
				p.PassKey(s.(syscall.Signal))
			} else {
				terminate()
			}
		case <-overdue:
			command.Notice("killing the command, which still runs %v after SIGTERM", child.ExitTime)
			return
		case <-p.Exited:
			terminate()
			for began := time.Now(); !p.IsEmpty() && time.Since(began) < child.CleanUpTime; {
				time.Sleep(20 * time.Millisecond)
			}
			return
		}
	}
}
