package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

const (
	listenerKey = "gregor.registry.listener"
	// otherBrokersWait is the time for more addresses after the first, so that a silent broker delays nothing.
	otherBrokersWait = 300 * time.Millisecond
)

// ErrNoRegistry means that the user has named no registry, and that each running broker says that it serves none.
var ErrNoRegistry = errors.New("no schema registry is known")

// server is a broker that serves the cluster's registry.
type server struct {
	broker string // its advertised address
	// port is the URL of the registry's port. If it is nil, noPort says why this client cannot use that port.
	port   *url.URL
	noPort error
	// readOnly means that the broker answers only GET on its clients' connections.
	readOnly bool
}

// discover returns the brokers that serve the registry, the fastest first. cl may be nil.
func discover(ctx context.Context, c dial.Connection, cl *kgo.Client) (found []*server, failure error) {
	if cl == nil {
		if cl, failure = c.Open(); failure != nil {
			return nil, failure
		}
		defer cl.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, dial.Timeout)
	defer cancel()
	metadata, err := admin.Metadata(ctx, cl, []string{})
	if err != nil {
		return nil, fmt.Errorf("looking for the schema registry: %w", err)
	}
	type answer struct {
		server *server
		err    error
	}
	answers := make(chan answer, len(metadata.Brokers))
	for _, b := range metadata.Brokers {
		go func() {
			// The end of a request would close its connection, which others may share.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dial.Timeout)
			defer cancel()
			s, err := askBroker(ctx, cl.Broker(int(b.NodeID)), b)
			answers <- answer{s, err}
		}()
	}
	var enough <-chan time.Time
	for range metadata.Brokers {
		select {
		case a := <-answers:
			failure = cmp.Or(failure, a.err)
			if a.server != nil {
				found, enough = append(found, a.server), cmp.Or(enough, time.After(otherBrokersWait))
			}
		case <-enough:
			return found, nil
		case <-ctx.Done():
			return nil, fmt.Errorf("looking for the schema registry: %w", context.Cause(ctx))
		}
	}
	switch {
	case found != nil:
		return found, nil
	case failure != nil: // the broker that has not answered may serve it
		return nil, errUnreachable(failure)
	}
	return nil, fmt.Errorf("%w: no broker has %s. Name one with --registry URL", ErrNoRegistry, listenerKey)
}

// errUnreachable is no ErrNoRegistry, because callers would then treat records as if they had no schema.
func errUnreachable(cause error) error {
	return fmt.Errorf("looking for the schema registry: %w. Name one with --registry URL", cause)
}

// askBroker returns nil for a broker without a registry.
func askBroker(ctx context.Context, to kmsg.Requestor, b kmsg.MetadataResponseBroker) (*server, error) {
	offer, _, err := extensions.FindRegistry.Send(ctx, to.Request, extensions.None{})
	if offer.Registry == "" {
		return nil, err
	}
	s := &server{broker: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), readOnly: offer.ReadOnly}
	s.port, s.noPort = listenerURL(offer.Registry, b.Host)
	return s, nil
}

// listenerURL returns the address under which a client reaches the registry's port of the broker at brokerHost.
func listenerURL(listener, brokerHost string) (*url.URL, error) {
	address, secure := configs.SplitScheme(listener)
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		return nil, err
	case host == "" || net.ParseIP(host).IsUnspecified():
		host = brokerHost
	case configs.IsLoopback(host) && !configs.IsLoopback(brokerHost): // here, this port may belong to another program
		return nil, fmt.Errorf("%s serves it only on its own %s", brokerHost, address)
	}
	u := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, port)}
	if secure {
		u.Scheme = "https"
	}
	return u, nil
}
