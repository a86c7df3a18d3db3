package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strconv"
	"strings"

	"go.uber.org/zap"

	devcluster "github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/human"
)

// devClusterOptions returns the options of a development cluster. The brokers listen on consecutive ports from
// --listen, and their HTTP ports follow.
func devClusterOptions(o devOptions) (devcluster.Options, error) {
	c := devcluster.Options{Nodes: o.nodes, Dir: o.data, Listen: o.listen, Version: o.version,
		Properties: map[string]string{}, NodeProperties: map[int]map[string]string{}}
	_, first, err := o.hostAndPort()
	if err != nil {
		return c, err
	}
	if o.nodes < 1 || o.nodes > maxDevNodes || first+2*o.nodes-1 > math.MaxUint16 {
		return c, human.Usage("--nodes %d: give 1 to %d, and a --listen that leaves two ports for each node", o.nodes, maxDevNodes)
	}
	if err := properties.Override(c.Properties, o.overrides); err != nil {
		return c, human.AsUsage(err)
	}
	if _, set := c.Properties[prop.GregorHTTPListener.Name()]; set {
		return c, nil
	}
	for id := 1; id <= o.nodes; id++ {
		port := 0
		if first != 0 {
			port = first + o.nodes + id - 1
		}
		c.NodeProperties[id] = map[string]string{prop.GregorHTTPListener.Name(): net.JoinHostPort("localhost", strconv.Itoa(port))}
	}
	return c, nil
}

const maxDevNodes = 100

// runDevCluster runs a cluster until a signal stops it or a node fails.
func runDevCluster(ctx context.Context, o devOptions) error {
	core, level, err := o.logs.core(os.Stdout)
	if err != nil {
		return err
	}
	options, err := devClusterOptions(o)
	if err != nil {
		return err
	}
	addDevRegistry(o, &options)
	options.Log = inprocess.Output{Core: core, Level: level}
	log := zap.New(core, zap.IncreaseLevel(level))
	web, err := newDevConsole(o, options.Properties, devClusterListener(options.Properties), log)
	if err != nil {
		return err
	}
	delete(options.Properties, prop.GregorConsoleListener.Name()) // the nodes share one console
	ctx, forget := stopOnSignal(ctx, log, nil)
	defer forget()
	if err := web.reserve(); err != nil {
		return err
	}
	c, err := devcluster.Start(ctx, options)
	if err != nil {
		web.close()
	}
	var other *devcluster.MismatchError
	switch {
	case errors.As(err, &other):
		return explainMismatch(other)
	case err != nil && ctx.Err() != nil:
		log.Info("Stopped during startup")
		return nil
	case err != nil:
		return err
	}
	printAddresses(os.Stderr, c, o.data, web.start(clientAddresses(c)...))
	failed := awaitFailure(ctx, c)
	web.close()
	if err := errors.Join(failed, c.Close()); err != nil {
		return err
	}
	log.Info("Stopped")
	return nil
}

func explainMismatch(e *devcluster.MismatchError) error {
	switch {
	case e.Nodes == 0:
		return fmt.Errorf("%s has the data of a single node: run gregor without --nodes, or choose another directory with --data", e.Dir)
	case e.Nodes == 1 || e.Controllers > 0 || e.LogDirs > 1:
		return fmt.Errorf("%s has the data of a cluster that a Go program has started: open it with that program, or choose another directory with --data", e.Dir)
	}
	return fmt.Errorf("%s has the data of %d nodes: run gregor --nodes %[2]d, or choose another directory with --data", e.Dir, e.Nodes)
}

func clientAddresses(c *devcluster.Cluster) (all []string) {
	for _, id := range c.IDs() {
		all = append(all, c.Addresses(id).Client)
	}
	return all
}

// printAddresses writes to a stream other than the log, which may be JSON or have a higher level.
func printAddresses(w io.Writer, c *devcluster.Cluster, data, consoleURL string) {
	all := clientAddresses(c)
	var table strings.Builder
	for _, id := range c.IDs() {
		a := c.Addresses(id)
		if fmt.Fprintf(&table, "  node %d  %s", id, a.Client); a.HTTP != "" {
			fmt.Fprintf(&table, "  http://%s/metrics", a.HTTP)
		}
		table.WriteByte('\n')
	}
	if url := c.Addresses(1).Registry; url != "" {
		fmt.Fprintf(&table, "The schema registry is at %s\n", url)
	}
	if consoleURL != "" {
		fmt.Fprintf(&table, "The console is at %s\n", consoleURL)
	}
	fmt.Fprintf(w, "\n%d nodes are ready, with their data in %s. Ctrl+C stops them.\n%sbootstrap.servers=%s\n\n", len(all), data, &table, strings.Join(all, ","))
}

// awaitFailure returns the error of the first node that ends, or nil when ctx ends.
func awaitFailure(ctx context.Context, c *devcluster.Cluster) error {
	ids := c.IDs()
	ended := make(chan int, len(ids))
	for _, id := range ids {
		go func() {
			<-c.Done(id)
			ended <- id
		}()
	}
	select {
	case id := <-ended:
		return c.Err(id)
	case <-ctx.Done():
		return nil
	}
}
