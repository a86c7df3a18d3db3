package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// usage reads from gregor's metrics what a node uses, after a garbage collection.
func usage(ctx context.Context, address string) (u history.Usage, err error) {
	if _, err = get(ctx, address, "/debug/pprof/heap?gc=1"); err != nil {
		return u, err
	}
	metrics, err := get(ctx, address, "/metrics")
	if err != nil {
		return u, err
	}
	var goroutines, files, heap float64
	for lines := bufio.NewScanner(strings.NewReader(metrics)); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if to := map[string]*float64{"go_goroutines": &goroutines, "process_open_fds": &files, "go_memstats_heap_alloc_bytes": &heap}[name]; to != nil {
			if _, err := fmt.Sscan(value, to); err != nil {
				return u, err
			}
		}
	}
	return history.Usage{Goroutines: int(goroutines), Files: int(files), HeapBytes: int64(heap)}, nil
}

func get(ctx context.Context, address, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(resp.Body)
	return string(body), errors.Join(err, resp.Body.Close())
}

// A node may use a little more after the load than before: it leads other partitions, has started the workers of its
// coordinators, keeps connections to all other nodes, and knows the state of producers.
const (
	margin     = 30      // goroutines and files
	heapMargin = 8 << 20 // bytes
)

// measureIdle records what the nodes use before the load.
func (c *cluster) measureIdle() error {
	for _, address := range c.metrics {
		u, err := usage(context.Background(), address)
		if err != nil {
			return err
		}
		c.idle = history.Usage{Goroutines: max(c.idle.Goroutines, u.Goroutines+margin), Files: max(c.idle.Files, u.Files+margin), HeapBytes: max(c.idle.HeapBytes, u.HeapBytes+heapMargin)}
	}
	return nil
}

// leaks waits until the nodes use no more than before the load. If a node does not, its stacks are kept.
func (c *cluster) leaks() error {
	for i, address := range c.metrics {
		err := load.Await(healing, fmt.Sprintf("node %d to release its resources", i+1), func(ctx context.Context) error {
			u, err := usage(ctx, address)
			load.Pause(ctx, time.Second)
			for _, v := range history.CheckUsage(fmt.Sprintf("node %d", i+1), c.idle, u) {
				err = errors.Join(err, errors.New(v.String()))
			}
			return err
		})
		if err != nil {
			stacks, failed := get(context.Background(), address, "/debug/pprof/goroutine?debug=1")
			return errors.Join(err, failed, os.WriteFile(filepath.Join(c.dir, "goroutines.txt"), []byte(stacks), 0o600))
		}
	}
	return nil
}
