package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/node"
	devcluster "github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/human"
)

// devOptions are the flags of `gregor` without a command.
type devOptions struct {
	data, listen string
	overrides    []string
	nodes        int
	logs         logOptions
	version      string // of the program
}

// Development adds the flags of the development node to the root command, and returns the function that runs the node.
func Development(f *pflag.FlagSet, version string) func(context.Context) error {
	o := devOptions{version: version}
	f.StringVar(&o.data, "data", "gregor-data", "directory for the development node's data")
	f.StringVar(&o.listen, "listen", "localhost:9092", "address the development node listens on")
	f.IntVar(&o.nodes, "nodes", 1, "number of development nodes, which form one cluster")
	f.StringArrayVar(&o.overrides, "override", nil, "`key=value`: a configuration property to set; may be given several times")
	o.logs.register(f)
	return func(ctx context.Context) error { return runDev(ctx, o) }
}

// hostAndPort returns the parts of --listen.
func (o devOptions) hostAndPort() (string, int, error) {
	host, text, err := net.SplitHostPort(o.listen)
	port, numErr := strconv.ParseUint(text, 10, 16)
	if err != nil || numErr != nil {
		return "", 0, human.Usage("--listen %q: write host:port, such as localhost:9092", o.listen)
	}
	if host == "" {
		return "", 0, human.Usage("--listen %q names no host: a development node has no authentication, "+
			"so the host is required", o.listen)
	}
	return host, int(port), nil
}

// devProperties returns the configuration of a development node: broker and controller in one process on loopback.
// The internal topics have a replication factor of 1.
func devProperties(o devOptions) (map[string]string, error) {
	host, n, err := o.hostAndPort()
	if err != nil {
		return nil, err
	}
	data, err := filepath.Abs(o.data)
	if err != nil {
		return nil, err
	}
	next := func(host string, i int) string {
		if n == 0 { // the system chooses all ports
			i = 0
		}
		return net.JoinHostPort(host, strconv.Itoa(n+i))
	}
	controllerAddr := next(host, 1)
	props := map[string]string{
		"process.roles":                                    "broker,controller",
		"node.id":                                          "1",
		"log.dirs":                                         data,
		"listeners":                                        "PLAINTEXT://" + o.listen + ",CONTROLLER://" + controllerAddr,
		"controller.listener.names":                        "CONTROLLER",
		"controller.quorum.bootstrap.servers":              controllerAddr,
		"offsets.topic.replication.factor":                 "1",
		"transaction.state.log.replication.factor":         "1",
		"transaction.state.log.min.isr":                    "1",
		"share.coordinator.state.topic.replication.factor": "1",
		"share.coordinator.state.topic.min.isr":            "1",
		"group.initial.rebalance.delay.ms":                 "0",
		"gregor.http.listener":                             next("localhost", 2),
	}
	return props, properties.Override(props, o.overrides)
}

func runDev(ctx context.Context, o devOptions) error {
	if o.nodes != 1 {
		return runDevCluster(ctx, o)
	}
	if other := devcluster.Mismatch(o.data); other != nil {
		return explainMismatch(other)
	}
	log, err := o.logs.logger(os.Stdout)
	if err != nil {
		return err
	}
	props, err := devProperties(o)
	if err != nil {
		return err
	}
	cfg, err := loadWithRegistry(o, props)
	if err == nil {
		err = checkNode(cfg, log.Logger)
	}
	if err != nil {
		return err
	}
	web, err := newDevConsole(o, cfg.Values.Props(), cfg.Advertised, log.Logger)
	if err != nil {
		return err
	}
	if err := formatIfEmpty(cfg); err != nil {
		return err
	}
	warnings := config.Warnings(props)
	if data, _ := filepath.Abs(o.data); strings.Contains(data, ",") && props["log.dirs"] == data {
		warnings = append(warnings, "The comma in "+data+" separates directories, as in log.dirs: for one directory, choose another --data")
	}
	return serve(ctx, node.Options{Config: cfg, Warnings: warnings, Log: log, Version: o.version}, node.Start, web)
}

// printGreeting writes to a stream other than the log, which may be JSON or have a higher level.
func printGreeting(w io.Writer, cfg *config.Node, registryURL, consoleURL string) {
	var lines strings.Builder
	for _, e := range cfg.Advertised {
		fmt.Fprintf(&lines, "  Kafka clients connect to %s\n", e.DialAddress())
	}
	if consoleURL != "" {
		fmt.Fprintf(&lines, "  The console is at %s\n", consoleURL)
	}
	if cfg.Registry.Address != "" {
		fmt.Fprintf(&lines, "  The schema registry is at %s\n", registryURL)
	}
	fmt.Fprintf(w, "\n%s\n", &lines)
}

// formatIfEmpty formats the directory of a development node if it is new, empty or left from an interrupted
// format. It refuses a directory with other files.
func formatIfEmpty(node *config.Node) error {
	_, err := logdir.ReadMeta(vfs.OS, node.MetadataDir)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	other, err := format.ForeignFile(vfs.OS, node.MetadataDir)
	if err != nil {
		return err
	}
	if other != "" {
		return fmt.Errorf("%s is not empty and not a gregor or Kafka directory (it has no meta.properties): choose an empty or new one with --data", node.MetadataDir)
	}
	return format.AtStart{Config: node, DefaultID: format.NewID().String(), Alone: true, Founder: true}.Run()
}
