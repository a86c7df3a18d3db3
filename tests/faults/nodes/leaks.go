package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// measure returns what the process uses. It counts no files on a system without /proc.
func measure() history.Usage {
	if l, err := net.Listen("tcp", "127.0.0.1:0"); err == nil { // the runtime opens its poller with the first socket, and keeps it
		_ = l.Close()
	}
	runtime.GC()
	runtime.GC() // a sync.Pool is emptied in two steps
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	files, _ := os.ReadDir("/proc/self/fd")
	return history.Usage{Goroutines: runtime.NumGoroutine(), Files: len(files), HeapBytes: int64(stats.HeapAlloc)}
}

func checkUsage(when string, limit history.Usage) (err error) {
	for _, v := range history.CheckUsage(when, limit, measure()) {
		err = errors.Join(err, errors.New(v.String()))
	}
	return err
}

// checkIdle deletes the topics of the clients, which have left. The process must then use little more than it did with a
// new cluster: the internal topics remain, with their files, coordinators and fetchers, and so do the idle connections
// between coordinators.
func (r *run) checkIdle(fresh history.Usage) error {
	r.logs.tolerate("_schemas was deleted") // not earlier, because no fault may lose a schema
	internal := 0
	err := r.retry("the deletion of all topics", func(ctx context.Context) error {
		topics, err := r.metadata(ctx, 0)
		var names []string
		internal = 0
		for _, t := range topics {
			if strings.HasPrefix(*t.Topic, "__") {
				internal += len(t.Partitions)
			} else {
				names = append(names, *t.Topic)
			}
		}
		if err != nil || names == nil {
			return err
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		}
		extensions.PurgeTag.Set(&req.UnknownTags, extensions.Purge{})
		_, err = req.RequestWith(ctx, r.client)
		return errors.Join(err, fmt.Errorf("%d topics still exist", len(names)))
	})
	if err == nil {
		err = r.awaitEmptyStore()
	}
	if err != nil {
		return err
	}
	r.text = nil
	nodes := len(r.cluster.IDs())
	links := nodes * (nodes + r.size[brokers]*r.size[logDirs])
	limit := history.Usage{Goroutines: fresh.Goroutines + 8*links + 2*internal, Files: fresh.Files + 7*links + 12*internal, HeapBytes: fresh.HeapBytes + int64(nodes)<<22}
	if r.has(schemasWorkload) { // a registry keeps two idle connections to each broker that has led its topic
		idle := 2 * r.size[brokers] * r.size[brokers]
		limit.Goroutines, limit.Files = limit.Goroutines+3*idle, limit.Files+2*idle
	}
	if r.size.on(memory) { // it keeps deleted files for a power loss, until their directory is synced
		limit.HeapBytes = math.MaxInt64 / 2
	}
	return r.retry("the nodes to release what the clients and topics used", func(context.Context) error {
		if r.store != nil {
			r.store.CloseConnections() // the brokers keep idle ones
		}
		time.Sleep(r.timeout / 5) // each look costs two garbage collections
		return checkUsage("without clients and topics", limit)
	})
}

// minWaitAfterClose exists because a pending timer keeps a closed node in memory. The timers of a share group's
// record locks and of log.dir.failure.timeout.ms run for 30 s.
const minWaitAfterClose = time.Minute

// checkClosed waits until the process uses no more than before the cluster was started.
func checkClosed(before history.Usage, patience time.Duration) error {
	before.HeapBytes += 4 << 20 // tables of codecs and certificates are built at their first use
	limit := max(patience, minWaitAfterClose)
	released := func(context.Context) error { return checkUsage("after Close", before) }
	if err := load.Await(limit, "the cluster to release its goroutines, files and memory", released); err != nil {
		return fmt.Errorf("leak: %w", err)
	}
	return nil
}
