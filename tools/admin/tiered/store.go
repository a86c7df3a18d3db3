// Package tiered has what commands need for tiered storage: the store, the records of __remote_log_metadata, the
// brokers' figures, and the comparison of a store with those records.
package tiered

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/remote/remoteconfig"
)

// StoreHelp describes the argument of OpenStore, for a flag.
const StoreHelp = "the store: a broker's server.properties, or a `URL` such as s3://bucket/prefix"

// OpenStore opens the store that a URL or the properties file of a broker names. It contacts nothing.
func OpenStore(source string) (*remote.Storage, error) {
	if strings.Contains(source, "://") {
		return remote.Open(remote.Options{URL: source, Getenv: os.Getenv})
	}
	props, err := properties.ReadNodeFile(source)
	if err != nil {
		return nil, err
	}
	if props, _, err = properties.Expand(props); err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	v, err := resolve(props)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	s, err := remote.Open(remoteconfig.Options(v))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return s, nil
}

// resolve parses a part of a broker's properties. It sets the keys that every node requires.
func resolve(props map[string]string) (*configs.Values, error) {
	props[prop.ProcessRoles.Name()], props[prop.NodeID.Name()], props[prop.ControllerListenerNames.Name()] = "broker", "1", "CONTROLLER"
	return configs.Resolve(props)
}

// parallelCalls hides the latency of a store, and bounds the memory of a deep check.
const parallelCalls = 16

// InParallel calls f for the indexes from 0 to n-1, several at a time.
func InParallel(n int, f func(i int)) {
	parallel.For(parallelCalls, n, f)
}

// Scan calls f for the uploaded segments of some topics; nil means all. It goes on after damaged segments, whose errors
// wrap partlog.ErrCorrupt. After any other error it returns only that one. `unreadable` is as for remote.Storage.Scan.
func Scan(ctx context.Context, s *remote.Storage, topics []string, f func(*catalog.Segment), unreadable func(catalog.Partition, remote.Stored)) error {
	if topics == nil {
		topics = []string{""}
	}
	var damage []error
	for _, topic := range topics {
		err := s.Scan(ctx, topic, func(seg *catalog.Segment) error { f(seg); return nil }, unreadable)
		if err != nil && !errors.Is(err, partlog.ErrCorrupt) {
			return err
		}
		damage = append(damage, err)
	}
	return errors.Join(damage...)
}
