package topics

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// details is a topic with the sizes of its partitions.
type details struct {
	row
	sizes   map[int32]int64 // of the largest replica
	partial error
}

func (d details) size(partition int32) int64 {
	if size, known := d.sizes[partition]; known {
		return size
	}
	return -1
}

// remoteBytes returns the size in tiered storage, or -1 if the topic is not tiered or a leader does not know it.
func (d details) remoteBytes() (n int64) {
	for _, p := range d.Partitions {
		if p.Tiers == nil || p.Tiers.RemoteBytes < 0 {
			return -1
		}
		n += p.Tiers.RemoteBytes
	}
	return n
}

// remoteSize returns the text for remoteBytes, or "" if the topic is not tiered.
func (d details) remoteSize() string {
	if !slices.ContainsFunc(d.Partitions, func(p topic.Partition) bool { return p.Tiers != nil }) {
		return ""
	}
	return web.Bytes(d.remoteBytes())
}

// describe explains an error with the permissions of a command.
func describe(r *web.Request, commandName string) (details, error) {
	var dirs []logdir.Dir
	var dirsErr error
	var asking sync.WaitGroup
	asking.Go(func() { dirs, dirsErr = parts.TopicSizes(r, []string{nameOf(r)}) })
	list, err := describePermitted(r)
	if asking.Wait(); len(list) == 0 {
		return details{}, web.Explained(r, commandName, err)
	}
	d := details{row{&list[0], 0, recordsOf(list[0].Partitions...)}, map[int32]int64{}, web.Explained(r, "topic describe", errors.Join(err, dirsErr))}
	for _, dir := range dirs {
		for _, replica := range dir.Replicas {
			d.bytes, d.sizes[replica.Partition] = d.bytes+replica.Bytes, max(d.sizes[replica.Partition], replica.Bytes)
		}
	}
	if topic.WithSizes(list, dirs)[0].IsPartial {
		d.bytes = -1
	}
	return d, nil
}

// describePermitted leaves out the configurations if the user may not read them.
func describePermitted(r *web.Request) ([]topic.Topic, error) {
	if r.May(kmsg.ACLOperationDescribeConfigs, nameOf(r)) {
		return topic.Describe(r.Context(), r.Client, nameOf(r))
	}
	found, list, err := topic.Read(r.Context(), r.Client, []string{nameOf(r)})
	if len(list) == 0 {
		return nil, err
	}
	return list, errors.Join(err, addRecords(r, found, []row{{Topic: &list[0]}}))
}

func topicPage(r *web.Request) (web.View, error) {
	d, err := describe(r, "topic describe")
	if err != nil {
		return web.View{}, err
	}
	rows, paging := web.List(r, d.Partitions, nil, web.Orders[topic.Partition]{
		"partition": func(a, b topic.Partition) int { return cmp.Compare(a.Partition, b.Partition) },
		"leader":    func(a, b topic.Partition) int { return cmp.Compare(a.Leader, b.Leader) },
		"replicas":  func(a, b topic.Partition) int { return cmp.Compare(len(a.InSync), len(b.InSync)) },
		"records":   func(a, b topic.Partition) int { return cmp.Compare(recordsOf(a), recordsOf(b)) },
		"size":      func(a, b topic.Partition) int { return cmp.Compare(d.size(a.Partition), d.size(b.Partition)) },
	})
	var mark closedMark
	if d.Configs[prop.GregorMirrorSource.Name()] != "" {
		mark = closedMarks(r, nameOf(r))[nameOf(r)]
	}
	return web.View{Title: nameOf(r), Parents: []web.Link{web.Topics}, Body: topicDetails(r, d, mark, rows, paging)}, nil
}

// replicaState returns the tone and the text of a replica. A bare id before a state would read as a count.
func replicaState(p topic.Partition, broker int32, s *health.State) (web.Tone, string) {
	switch {
	case slices.Contains(p.Adding, broker):
		return web.Warning, fmt.Sprint("broker ", broker, " arriving")
	case !slices.Contains(p.InSync, broker):
		return web.Bad, fmt.Sprint("broker ", broker, " not in sync")
	case s.IsStale(broker):
		return web.Warning, fmt.Sprint("broker ", broker, " unknown")
	case slices.Contains(p.Removing, broker):
		return web.Warning, fmt.Sprint("broker ", broker, " leaving")
	}
	return web.Plain, fmt.Sprint(broker)
}

func resourceOf(r *web.Request) config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: nameOf(r)}
}

func configPage(r *web.Request) (web.View, error) {
	list, err := parts.Configuration(r, resourceOf(r), func(key string) string { return web.URL(web.TopicURL(nameOf(r))+"/config/change", "key", key) })
	return web.View{Title: nameOf(r), Parents: []web.Link{web.Topics}, Body: withTabs(r, list)}, err
}
