package config

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// advertiseHostName gives the machine's name to each advertised address without a host, as Kafka does. If all controllers
// are on loopback, the whole cluster is on this machine, and the host stays localhost, which needs no DNS.
func (n *Node) advertiseHostName() error {
	remote := slices.ContainsFunc(n.Voters, func(v configs.Voter) bool { return !configs.IsLoopback(v.Host) }) ||
		slices.ContainsFunc(n.Bootstrap, func(b configs.HostPort) bool { return !configs.IsLoopback(b.Host) })
	for _, list := range [][]configs.Endpoint{n.Advertised, n.ControllerAdvertised} {
		for i, e := range list {
			if !remote || e.Host != "" {
				continue
			}
			name, err := hostName()
			if err != nil {
				return fmt.Errorf("advertised.listeners: give %s a host, because the machine's name is unknown: %w", e.Name, err)
			}
			list[i].Host = name
		}
	}
	return nil
}

// hostName returns the machine's name, with its domain if the resolver knows one.
var hostName = sync.OnceValues(func() (string, error) {
	short, err := os.Hostname()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, short)
	for _, address := range addresses {
		names, _ := net.DefaultResolver.LookupAddr(ctx, address)
		for _, name := range names {
			if name = strings.TrimSuffix(name, "."); strings.HasPrefix(name, short+".") {
				return name, nil
			}
		}
	}
	return short, nil
})
