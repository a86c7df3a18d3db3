// Package logdir shows the log directories of brokers, moves replicas between the directories of a broker (KIP-113),
// and cordons directories (KIP-1066).
package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// List is like Describe, but unknown topics and failed directories are errors too.
func List(ctx context.Context, cl *kgo.Client, brokers []int32, topics []string) ([]Dir, error) {
	known, err := admin.DescribeTopics(ctx, cl, append([]string{}, topics...))
	if err != nil {
		return nil, err
	}
	dirs, err := Describe(ctx, cl, brokers, topics)
	all := []error{err}
	for _, name := range topics {
		if err := known.Err(name); err != nil {
			all = append(all, fmt.Errorf("topic %s: %w", human.Text(name), err))
		}
	}
	for _, d := range dirs {
		all = append(all, d.failure())
	}
	return dirs, errors.Join(all...)
}

// Dir is a log directory. Its JSON names must not change, because scripts use them.
type Dir struct {
	Broker     int32              `json:"broker"`
	Path       string             `json:"path"`
	Bytes      int64              `json:"bytes"`      // sum of the replicas
	TotalBytes int64              `json:"totalBytes"` // of the file system; -1 if it is not known
	FreeBytes  int64              `json:"freeBytes"`  // -1 if it is not known
	Cordoned   bool               `json:"cordoned"`
	Strays     *extensions.Strays `json:"strays,omitempty"` // nil if the broker does not report them
	Error      string             `json:"error,omitempty"`  // the text of Err
	Replicas   []Replica          `json:"replicas"`         // sorted
	Err        error              `json:"-"`                // kerr.KafkaStorageError if the directory has failed
}

// Replica is the log of a partition in a directory.
type Replica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	Lag       int64  `json:"lag"`    // in offsets; of a future replica, what is not copied yet
	Future    bool   `json:"future"` // the copy that a move to this directory is writing
}

// ErrNoBroker means that a broker is not in the cluster's metadata.
var ErrNoBroker = errors.New("it does not exist, or is down ('gregor cluster brokers' shows them)")

var errFenced = errors.New("it is down, so its log directories are not known; start it, or unregister it if it will not return")

// Describe returns the log directories of the named brokers, or of all registered brokers, sorted by broker. They
// contain the replicas of the named topics, or of all. The error has a line for each broker that did not answer, and
// the directories of the others are returned with it. A failed directory is no such error: see Dir.Err.
func Describe(ctx context.Context, cl *kgo.Client, brokers []int32, topics []string) ([]Dir, error) {
	return describe(ctx, cl, brokers, topics, extensions.StraysTag.Ask)
}

// DescribeSizes is like Describe for all brokers, but only the replicas and errors of the directories are certain to be
// set. gregor's brokers answer it for the topics that the user may describe, without a permission on the cluster.
func DescribeSizes(ctx context.Context, cl *kgo.Client, topics []string) ([]Dir, error) {
	return describe(ctx, cl, nil, topics, extensions.VisibleSizesTag.Set)
}

func describe(ctx context.Context, cl *kgo.Client, brokers []int32, topics []string, tag func(*kmsg.Tags)) ([]Dir, error) {
	running, err := admin.Brokers(ctx, cl)
	if err != nil {
		return nil, err
	}
	known := running.IDs()
	var fenced []int32
	var unlisted error
	if len(brokers) == 0 {
		fenced, unlisted = fencedBrokers(ctx, cl)
		brokers = slices.Concat(known, fenced)
	}
	brokers = slices.Compact(slices.Sorted(slices.Values(brokers)))
	wanted := map[string]bool{}
	for _, name := range topics {
		wanted[name] = true
	}
	partitions := allPartitions(ctx, cl, topics)
	dirs, failed := make([][]Dir, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() {
			err := ErrNoBroker
			if slices.Contains(known, id) {
				dirs[i], err = describeBroker(ctx, cl, id, partitions, wanted, tag)
			} else if slices.Contains(fenced, id) {
				err = errFenced
			}
			if err != nil {
				failed[i] = fmt.Errorf("broker %d: %w", id, err)
			}
		})
	}
	asking.Wait()
	return slices.Concat(dirs...), errors.Join(append(failed, unlisted)...)
}

// allPartitions returns the partitions of topics, so that brokers need not describe all others. It returns nil, which asks for
// all, if the metadata lacks one of the topics.
func allPartitions(ctx context.Context, cl *kgo.Client, topics []string) (out []ids.TopicPartition) {
	found, _ := admin.DescribeTopics(ctx, cl, append([]string{}, topics...)) // after an error it has no topic
	for _, name := range topics {
		if found.Err(name) != nil {
			return nil
		}
		out = append(out, found.Partitions(name)...)
	}
	return out
}

// fencedBrokers returns the registered brokers that Metadata leaves out. Apache Kafka before 4.0 names none.
func fencedBrokers(ctx context.Context, cl *kgo.Client) (out []int32, _ error) {
	resp, err := admin.DescribeCluster(ctx, cl, admin.AllBrokers)
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	for _, b := range resp.Brokers {
		if b.IsFenced {
			out = append(out, b.NodeID)
		}
	}
	return out, nil
}

// describeBroker asks for the given partitions, or for all if they are nil. It keeps the replicas of the wanted
// topics, or of all if there are none.
func describeBroker(ctx context.Context, cl *kgo.Client, id int32, partitions []ids.TopicPartition, wanted map[string]bool, tag func(*kmsg.Tags)) ([]Dir, error) {
	resp, err := admin.DescribeLogDirs(ctx, cl.Broker(int(id)), partitions, tag)
	if err != nil {
		return nil, err
	}
	var out []Dir
	for _, d := range resp.Dirs {
		dir := Dir{Broker: id, Path: d.Dir, TotalBytes: d.TotalBytes, FreeBytes: d.UsableBytes, Cordoned: d.IsCordoned, Replicas: []Replica{}, Err: kerr.ErrorForCode(d.ErrorCode)}
		if dir.Err != nil {
			dir.Error = dir.Err.Error()
		}
		if strays, ok := extensions.StraysTag.Get(&d.UnknownTags); ok {
			dir.Strays = &strays
		}
		for _, t := range d.Topics {
			if len(wanted) > 0 && !wanted[t.Topic] {
				continue
			}
			for _, p := range t.Partitions {
				dir.Replicas = append(dir.Replicas, Replica{t.Topic, p.Partition, p.Size, p.OffsetLag, p.IsFuture})
				dir.Bytes += p.Size
			}
		}
		slices.SortFunc(dir.Replicas, func(a, b Replica) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		out = append(out, dir)
	}
	return out, nil
}

// failure returns the error of the directory with its name, or nil.
func (d *Dir) failure() error {
	if d.Err == nil {
		return nil
	}
	return fmt.Errorf("broker %d: directory %s: %w", d.Broker, human.Text(d.Path), d.Err)
}
