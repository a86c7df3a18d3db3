// Package runcmd is gregor run: a temporary cluster for the tests of an application in any language.
//
//	command       the flags
//	apply         starts the cluster, and applies the files of --apply
//	application   runs a command beside the cluster
//	serve         without a command: reads requests, and writes answers
//	requests      the protocol, which docs/guide/testing.md promises and the packages of testkits/ speak
//	relay         connects real sockets to the nodes, which then use a network in memory
//	registry      leads the registry's address to a healthy node
//	log           the nodes' log
package runcmd

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/cli/child"
	"github.com/gregorbroker/gregor/tools/human"
)

const maxNodes = 100

type flags struct {
	version                  string
	nodes                    int
	topics, users, overrides []string
	files                    []string
	tls                      bool
	listen, logLevel         string
}

// Command returns gregor run.
func Command(version string) *cobra.Command {
	f := flags{version: version}
	cmd := &cobra.Command{
		Use:   "run [flags] [-- COMMAND [ARG...]]",
		Short: "Run tests with a temporary cluster",
		Long: `Starts a cluster with temporary data on free ports, runs the command, and passes its exit code on. The
command gets KAFKA_BOOTSTRAP_SERVERS, KAFKA_BROKERS, SPRING_KAFKA_BOOTSTRAP_SERVERS and SCHEMA_REGISTRY_URL.
gregor's own commands use this cluster and its first user, unless their arguments name another cluster.
The data and the command's processes are removed at the end, also if gregor or its parent is killed.
Only a kill of the whole process tree leaves gregor-run-* in the temporary directory. On Linux and macOS,
daemons such as Gradle's go on running. Under nohup, gregor outlives its parent.
The exit code is 127 if the command is not found, and 126 if it cannot be started.

--apply caps replicas and min.insync.replicas at --nodes, and turns tiered storage off unless the nodes have a store.
It takes the users from --user, and not from the file. ACLs apply only with --user; the first is then a super user.

Without a command, it prints the addresses as one line of JSON, and answers requests such as
{"op":"kill","node":1} until its standard input is closed. docs/guide/testing.md lists them.
The first line has the fields bootstrapServers and schemaRegistryUrl, and with --tls also caFile.
Each request gets one line, in order, such as {} or {"error":"..."}. A wait fails after a minute.
The cluster also ends with the parent process, or at SIGTERM. The standard error is closed when the
data is deleted. Later versions may add requests and fields, and reword errors.`,
		Example: `  gregor run -- pytest
  gregor run --apply cluster.yaml -- pytest
  gregor run --nodes 3 --topic orders:6 -- ./gradlew test`,
		Args: cobra.ArbitraryArgs,
		RunE: f.run,
	}
	fl := cmd.Flags()
	fl.SetInterspersed(false)
	fl.IntVar(&f.nodes, "nodes", 1, "number of nodes; it takes three to survive a failure; topics have up to three replicas")
	fl.StringArrayVar(&f.topics, "topic", nil, "`name[:partitions]` of a topic to create; may be given several times")
	fl.StringArrayVar(&f.files, "apply", nil, "`file` or directory of gregor apply to start with; may be given several times")
	fl.StringArrayVar(&f.users, "user", nil,
		"`name:password` for SCRAM; all clients must then log in; may be given several times")
	fl.BoolVar(&f.tls, "tls", false, "use TLS; KAFKA_SSL_CA_LOCATION names the PEM file that clients must trust")
	fl.StringArrayVar(&f.overrides, "override", nil, "`key=value`: a property of all nodes; may be given several times")
	fl.StringVar(&f.listen, "listen", "",
		"`address` of the first node; the others have the next ports (default: free ports of 127.0.0.1)")
	fl.StringVar(&f.logLevel, "log-level", "error", "debug, info, warn or error; the nodes log to standard error")
	return cmd
}

func (f *flags) options() (setup, error) {
	var o setup
	o.Options = cluster.Options{Nodes: f.nodes, TLS: f.tls, Listen: f.listen, Version: f.version,
		SchemaRegistry: true, Properties: map[string]string{}}
	if f.nodes < 1 || f.nodes > maxNodes {
		return o, human.Usage("--nodes %d: give 1 to %d", f.nodes, maxNodes)
	}
	for _, topic := range f.topics {
		name, count, hasCount := strings.Cut(topic, ":")
		partitions, err := strconv.Atoi(count)
		if hasCount && (err != nil || partitions < 1) {
			return o, human.Usage("--topic %q: write a name and at least 1 partition, such as orders:6", topic)
		}
		o.Topics = append(o.Topics, cluster.Topic{Name: name, Partitions: partitions})
	}
	for _, user := range f.users {
		name, password, _ := strings.Cut(user, ":")
		if name == "" || password == "" {
			return o, human.Usage("--user needs a name and a password, such as alice:secret")
		}
		o.Users = append(o.Users, cluster.User{Name: name, Password: password})
	}
	if err := properties.Override(o.Properties, f.overrides); err != nil {
		return o, human.AsUsage(err)
	}
	err := o.load(f.files)
	return o, err
}

func (f *flags) run(cmd *cobra.Command, args []string) error {
	o, err := f.options()
	if err != nil {
		return err
	}
	if cmd.ArgsLenAtDash() == 0 && len(args) == 0 { // `gregor run -- $UNSET` must not pass for a successful test
		return human.Usage("no command follows --: name one, such as gregor run -- pytest")
	}
	var level slog.Level
	if level.UnmarshalText([]byte(f.logLevel)) != nil {
		return human.Usage("--log-level %q: write debug, info, warn or error", f.logLevel)
	}
	signals := watchSignals()
	guard, err := child.StartGuard()
	if err != nil {
		return err
	}
	log := newLossyWriter(cmd.ErrOrStderr())
	defer log.close()
	o.Log = inprocess.SlogOutput(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: level})))
	var end ending
	if len(args) == 0 {
		if o.Nodes == 2 { // the packages show this log with a failed test
			fmt.Fprintln(log, "gregor:", cluster.TwoVotersWarning)
		}
		err = serve(cmd, o, signals)
	} else {
		end, err = runApplication(cmd.Context(), o, args, guard, signals)
	}
	err = errors.Join(withoutGoNames(err), guard.Close())
	if end.signal == os.Interrupt && err == nil {
		dieOfInterrupt()
	}
	if end.status != 0 {
		return child.StatusError{Status: end.status, Err: err}
	}
	return err
}

// withoutGoNames rewords an error of the cluster, which names the options and methods of gregortest.
func withoutGoNames(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(strings.NewReplacer(
		"from Listen", "from the option listen",
		"from Nodes and Controllers", "from the option nodes",
		"from Nodes", "from the option nodes",
		"from Controllers", "from the option nodes",
		"from TLS and Users", "from the options for TLS and users",
		"from Dir and LogDirs", "in the temporary directory",
		"from Dir", "in the temporary directory",
		"but Nodes is", "but the number of nodes is",
		"and Clients", "and 0 for the clients",
		"call Restart", "restart one",
		"a Logger", "--log-level info",
	).Replace(err.Error()))
}

// watchSignals also delivers the end of the parent, as SIGHUP. An ignored signal stays ignored, also for the command.
func watchSignals() <-chan os.Signal {
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	child.AfterParentExits(func() { signals <- syscall.SIGHUP })
	return signals
}

// isKey reports whether a terminal sends the signal for a key. A program may go on after it, as a debugger does.
func isKey(s os.Signal) bool { return s == syscall.SIGINT || s == syscall.SIGQUIT }
