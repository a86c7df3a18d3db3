// Package chaoscmd is gregor chaos: its flags, the process of the application, and the reports. tools/chaos has the engine.
package chaoscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/chaos"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
	"github.com/gregorbroker/gregor/tools/cli/child"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

type flags struct {
	seed                  uint64
	duration              time.Duration
	listen, output, junit string
	overrides             []string
	feeds, allowed        []string
	required              []string
	feedInput             string
	restart               bool
}

// Command returns gregor chaos.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "chaos [flags] [-- COMMAND [ARG...]]", Short: "Test an application against a failing cluster",
		Long: `Starts three nodes, and runs the command with their addresses in KAFKA_BOOTSTRAP_SERVERS. Without a command, it
serves applications that you start yourself. It injects faults into what the application uses, until the command
exits, the time of --for is over, or you press Ctrl+C. Then it heals the cluster, stops the command, and reports
records that were lost, duplicated or reordered, open transactions, and clients that have stalled or stopped.

To find records that are committed before they are processed, append the line "TOPIC PARTITION OFFSET" to the file
$GREGOR_RECEIPTS when a record is done. SCHEMA_REGISTRY_URL names the cluster's registry, unless it is already set.

A command with --restart, or with --feed and --for, counts as a service. Its groups are also rebalanced and refused a
commit, and from --for 2m on, there is one outage of 65 s. A service that fails at one of these faults is restarted.
From --for 1m on, a service runs until each fault has struck, or has had no request to strike for 90 s.

The wait for the first record ends after 5 minutes, but takes at least twice and at most ten times the time of --for.

The exit code is that of a command that fails. Otherwise it is 1 after a finding, or if the run is inconclusive.`,
		Example: `  gregor chaos --for 30s -- python my_service.py
  gregor chaos --for 2m --feed orders=examples.txt --restart -- node consumer.js
  gregor chaos --seed 7 --junit chaos.xml -- ./gradlew test
  gregor chaos`,
		Args: cobra.ArbitraryArgs,
		RunE: f.run,
	}
	fl := cmd.Flags()
	fl.SetInterspersed(false)
	fl.Uint64Var(&f.seed, "seed", 0, "repeat the order of faults of an earlier run (default: a random one)")
	fl.DurationVar(&f.duration, "for", 0, "stop the command this long after its first record (default: no limit)")
	fl.StringVar(&f.listen, "listen", "127.0.0.1:9092", "`address` of the first node; the others have the next two ports")
	fl.StringArrayVar(&f.overrides, "override", nil, "`key=value`: a property of all nodes; may be given several times")
	fl.StringVarP(&f.output, "output", "o", "text", "text or json; with json, the command's output goes to standard error")
	fl.StringVar(&f.junit, "junit", "", "also write a JUnit report to this `file`")
	fl.StringArrayVar(&f.feeds, "feed", nil,
		"`topic=file`: write the file's lines in a loop, 20 a second, with a counter for {{n}}; may be repeated")
	fl.StringVar(&f.feedInput, "feed-input", "text", "`format` of the fed lines: text, or json as consume prints it")
	fl.BoolVar(&f.restart, "restart", false, "also kill and restart the command, and restart it whenever it fails")
	fl.StringSliceVar(&f.allowed, "allow", nil, "`kinds` of findings that count only as notes, such as duplicate")
	fl.StringSliceVar(&f.required, "require", nil,
		"`checks` that a passing run needs: faults (each has struck), receipts (each group has written some)")
	return cmd
}

func (f *flags) options(cmd *cobra.Command) (_ chaos.Options, err error) {
	var printing sync.Mutex
	o := chaos.Options{Seed: f.seed, Address: f.listen, Properties: map[string]string{},
		Duration: f.duration, Allowed: f.allowed, Required: f.required}
	o.Listen = func(_, address string) (net.Listener, error) { return conn.Listen(address) }
	o.Event = func(at judge.Seconds, text string) {
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(cmd.ErrOrStderr(), "chaos %5.1fs  %s\n", at, human.Text(text))
	}
	if !cmd.Flags().Changed("seed") {
		o.Seed = rand.Uint64N(1_000_000)
	}
	if _, port, err := net.SplitHostPort(f.listen); err != nil || port == "0" {
		return o, human.Usage("--listen needs a host and a port, such as 127.0.0.1:19092")
	}
	if f.duration < 0 {
		return o, human.Usage("--for must be positive, such as 2m")
	}
	if err := properties.Override(o.Properties, f.overrides); err != nil {
		return o, human.AsUsage(err)
	}
	for _, kind := range f.allowed {
		if !slices.Contains(judge.Kinds, kind) {
			return o, human.Usage("--allow %q: write one of %s", kind, strings.Join(judge.Kinds, ", "))
		}
	}
	for _, check := range f.required {
		if check != chaos.RequireFaults && check != chaos.RequireReceipts {
			return o, human.Usage("--require %q: write %s, %s or both", check, chaos.RequireFaults, chaos.RequireReceipts)
		}
	}
	if f.restart && cmd.Flags().NArg() == 0 {
		return o, human.Usage("--restart needs a command; name it after --")
	}
	o.Feeds, err = f.readFeeds()
	return o, err
}

func (f *flags) run(cmd *cobra.Command, args []string) error {
	asJSON, err := command.WantsJSON(f.output)
	if err != nil {
		return err
	}
	o, err := f.options(cmd)
	if err != nil {
		return err
	}
	if f.junit != "" { // a wrong path must not cost a whole run, and an earlier report must not survive a failed one
		if err := os.WriteFile(f.junit, nil, 0o644); err != nil {
			return fmt.Errorf("--junit: %w", err)
		}
	}
	app := &application{args: args, stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr()}
	if asJSON {
		app.stdout = app.stderr
	}
	if f.restart {
		app.restarts, o.Restart = make(chan chan struct{}), app.restart
	}
	report, err := f.test(cmd.Context(), o, app)
	if err != nil {
		return err
	}
	if asJSON {
		err = command.JSON(cmd.OutOrStdout(), []judge.Report{report})
	} else {
		_, err = io.WriteString(cmd.OutOrStdout(), textOf(report))
	}
	if f.junit != "" {
		err = errors.Join(err, writeJUnit(f.junit, report))
	}
	if report.Result == judge.Passed {
		return err
	}
	failure := fmt.Errorf("%s: %s (seed %d)", report.Result, human.Text(report.Reason), report.Seed)
	return child.StatusError{Status: max(report.CommandStatus, 1), Err: errors.Join(err, failure)}
}

// test runs the application under faults. Each signal ends one phase: the faults, the wait for the clients, and the wait for the exit.
func (f *flags) test(ctx context.Context, o chaos.Options, app *application) (_ judge.Report, err error) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	guard, err := child.StartGuard()
	if err != nil {
		return judge.Report{}, err
	}
	defer func() { err = errors.Join(err, guard.Close()) }()
	o.ReceiptsPath = filepath.Join(os.TempDir(), "receipts") // in the folder of the guard
	run, err := chaos.Start(ctx, o)
	if err != nil {
		return judge.Report{}, err
	}
	defer func() { err = errors.Join(err, run.Close()) }()
	addresses := strings.Join(run.Addrs(), ",")
	run.Say("seed %d; the cluster is at %s, and the faults begin with the first record", o.Seed, addresses)
	variables, err := guard.ClusterVariables(addresses, "schema.registry.url="+run.RegistryURL)
	if err != nil {
		return judge.Report{}, err
	}
	app.guard = guard
	app.variables = append(variables, announceVariables(run)...)
	if err := app.start(); err != nil {
		return judge.Report{}, err
	}
	defer app.kill()
	var isCancelled atomic.Bool
	phase := func(work func(context.Context)) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			defer cancel()
			select {
			case s := <-signals:
				isCancelled.CompareAndSwap(false, s != os.Interrupt)
			case <-ctx.Done():
			}
		}()
		work(ctx)
	}
	phase(func(ctx context.Context) { err = app.supervise(ctx, run, run.Inject) })
	run.Say("the faults have ended")
	phase(func(ctx context.Context) { err = errors.Join(err, app.supervise(ctx, run, run.AwaitClients)) })
	if err != nil {
		return judge.Report{}, err
	}
	if app.terminate() {
		run.Say(child.TerminateNotice)
		phase(func(ctx context.Context) { app.awaitExit(ctx, run.HasConnections) })
	}
	end := app.ending()
	if isCancelled.Load() && app.isTerminated {
		end.Unfinished = errors.New("the run was cancelled before the command had finished")
	}
	return run.Finish(ctx, end), nil
}

// announceVariables also prints the variables that it returns, for a program that the user starts.
func announceVariables(run *chaos.Run) []string {
	const registry = "SCHEMA_REGISTRY_URL"
	variables := []string{chaos.ReceiptsVariable + "=" + run.ReceiptsPath}
	if os.Getenv(registry) == "" { // the application may depend on the schemas of its own registry
		variables = append(variables, registry+"="+run.RegistryURL)
	}
	run.Say("%s", strings.Join(variables, " "))
	return variables
}
