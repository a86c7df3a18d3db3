package runcmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

const maxRequestBytes = 1 << 20

// session is a cluster that a program controls. One goroutine handles its requests.
type session struct {
	cluster             *cluster.Cluster
	relay               *relay
	registry            registryRoute
	cutLinks, slowLinks []link
}

// link connects a node to another node, or to the clients.
type link struct{ node, peer int }

// serve leaves Ctrl+C to the program that has started gregor, because that one may need the cluster to shut down.
func serve(cmd *cobra.Command, o setup, signals <-chan os.Signal) error {
	ctx, stop := untilSignal(cmd.Context(), signals, term.IsTerminal(int(os.Stdin.Fd())))
	defer stop()
	r := newRelay(ctx)
	o.InMemoryNetwork, o.ReserveSocket = true, r.reserve
	if timeout := prop.GregorFailureTimeoutMs.Name(); o.Nodes > 1 && o.Properties[timeout] == "" {
		o.Properties[timeout] = "2000" // a test waits this long after a cut
	}
	c, err := o.start(ctx)
	if err != nil {
		return err
	}
	s := &session{cluster: c, relay: r}
	ended := make(chan error, 1)
	go func() { ended <- s.answerAll(ctx, cmd.InOrStdin(), cmd.OutOrStdout()) }()
	select {
	case err = <-ended:
	case <-ctx.Done(): // the exit of the process ends a blocked read, and closes the relay's sockets
	}
	return errors.Join(err, c.Close())
}

func (s *session) answerAll(ctx context.Context, in io.Reader, out io.Writer) error {
	for _, node := range s.cluster.IDs() {
		if err := s.relay.open(s.cluster, node); err != nil {
			return err
		}
	}
	if err := s.routeRegistry(); err != nil {
		return err
	}
	answers := json.NewEncoder(out)
	if err := answers.Encode(addressesOf(s.cluster)); err != nil {
		return err
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxRequestBytes)
	for lines.Scan() {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		a, err := s.handle(ctx, lines.Bytes())
		if err != nil {
			a = answer{Error: withoutGoNames(err).Error()}
		}
		if err := answers.Encode(a); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("cannot read a request: %w; send one line of at most 1 MiB for each", err)
	}
	return nil
}
