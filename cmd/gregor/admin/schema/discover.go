package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/config"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/dial"
	"github.com/gregorbroker/gregor/protocol/configs"
)

const (
	listenerKey = "gregor.registry.listener"
	// otherBrokersWait is the time for more addresses after the first, so that a silent broker delays nothing.
	otherBrokersWait = 300 * time.Millisecond
)

// ErrNoRegistry means that the user has named no registry, and the cluster shows none.
var ErrNoRegistry = errors.New("no schema registry is known")

// discover returns the addresses of the brokers' registries, that of the fastest broker first.
func discover(ctx context.Context, c dial.Connection) (urls []string, failure error) {
	if c.Registry.OwnURL != "" {
		own, err := listenerURL(c.Registry.OwnURL, "localhost")
		return []string{own}, err
	}
	cl, err := c.Open()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, dial.Timeout)
	defer cancel()
	metadata, err := admin.Metadata(ctx, cl, []string{})
	if err != nil {
		return nil, fmt.Errorf("looking for the schema registry: %w", err)
	}
	type answer struct {
		url string
		err error
	}
	answers := make(chan answer, len(metadata.Brokers))
	for _, b := range metadata.Brokers {
		go func() {
			url, err := askBroker(ctx, cl, b)
			answers <- answer{url, err}
		}()
	}
	var enough <-chan time.Time
	for range metadata.Brokers {
		select {
		case a := <-answers:
			if failure = cmp.Or(failure, a.err); a.url != "" {
				urls, enough = append(urls, a.url), cmp.Or(enough, time.After(otherBrokersWait))
			}
		case <-enough:
			return urls, nil
		}
	}
	if urls == nil {
		return nil, fmt.Errorf("%w: %v. Name one with --registry URL", ErrNoRegistry, cmp.Or(failure, errors.New("no broker has "+listenerKey)))
	}
	return urls, nil
}

// askBroker returns "" for a broker without a registry.
func askBroker(ctx context.Context, cl *kgo.Client, b kmsg.MetadataResponseBroker) (string, error) {
	resources, err := config.Ask(ctx, cl.Broker(int(b.NodeID)), kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(b.NodeID)}, listenerKey)
	if err != nil {
		return "", fmt.Errorf("broker %d: %w", b.NodeID, err)
	}
	for _, resource := range resources {
		if err = kerr.ErrorForCode(resource.ErrorCode); errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return "", errors.New("the user needs DESCRIBE_CONFIGS on the cluster to find it")
		}
		if listener := config.Values(&resource)[listenerKey]; listener != "" {
			return listenerURL(listener, b.Host)
		}
	}
	return "", err
}

// listenerURL returns the address under which a client reaches the registry of the broker at brokerHost.
func listenerURL(listener, brokerHost string) (string, error) {
	address, secure := configs.SplitScheme(listener)
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		return "", err
	case host == "" || net.ParseIP(host).IsUnspecified():
		host = brokerHost
	case configs.IsLoopback(host) && !configs.IsLoopback(brokerHost): // here, this port may belong to another program
		return "", fmt.Errorf("%s serves it only on its own %s", brokerHost, address)
	}
	if secure {
		return "https://" + net.JoinHostPort(host, port), nil
	}
	return "http://" + net.JoinHostPort(host, port), nil
}
