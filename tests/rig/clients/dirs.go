package clients

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Dirs is a node with several log directories, and the transcript of what the node does. Apache Kafka
// must give the same transcript; the tests in tests/interop check this.
type Dirs struct {
	Server *node.Server
	Client *kgo.Client // set by Connect
	paths  []string    // the first has the metadata log
	story  []string

	here, there int32 // two partitions of topic t: the first is in directory A, the second in directory B
}

// DirsSettings returns the settings of a node for Directories. Its log directories are
// below dir.
func DirsSettings(dir string) (extra map[string]string, paths []string) {
	paths = []string{filepath.Join(dir, "a"), filepath.Join(dir, "b")}
	return map[string]string{"log.dirs": strings.Join(paths, ","), "replica.fetch.max.bytes": "200000",
		"replica.high.watermark.checkpoint.interval.ms": "500"}, paths // a node notices a failed directory when it writes this checkpoint
}

// Directories runs a node with two log directories and returns the transcript: placement,
// refusals of AlterReplicaLogDirs, a move under load, a cancelled move, cordoned
// directories, a directory that fails and comes back, and last the failure of the
// directory with the metadata log, which ends the node.
func Directories(ctx context.Context, srv *node.Server, paths []string) ([]string, error) {
	d := &Dirs{Server: srv, paths: paths}
	for _, step := range []func(context.Context) error{
		d.Connect, d.place, d.refuse, d.move, d.cancelMove, d.cordon, d.fail, d.startBroken, d.comeBack, d.failLast,
	} {
		if err := step(ctx); err != nil {
			return d.story, fmt.Errorf("after %q: %w", strings.Join(d.story[max(0, len(d.story)-3):], "; "), err)
		}
	}
	return d.story, nil
}

func (d *Dirs) say(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	for i, p := range d.paths {
		line = strings.ReplaceAll(line, p, string(rune('A'+i)))
	}
	d.story = append(d.story, line)
}

// Connect replaces the client by a new one.
func (d *Dirs) Connect(context.Context) (err error) {
	if d.Client != nil {
		d.Client.Close()
	}
	d.Client, err = loopback.NewClient(kgo.SeedBrokers(d.Server.Addr()), kgo.RetryTimeout(5*time.Second), kgo.RequestRetries(0), kgo.MetadataMinAge(10*time.Millisecond))
	return err
}

func code(c int16) string {
	if c == 0 {
		return "ok"
	}
	var k *kerr.Error
	if errors.As(kerr.ErrorForCode(c), &k) {
		return k.Message
	}
	return fmt.Sprint(c)
}

// Ask sends a request to the node.
func (d *Dirs) Ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return d.Client.Broker(1).Request(ctx, req)
}

// Create creates a topic with one replica per partition.
func (d *Dirs) Create(ctx context.Context, topic string, partitions int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, partitions, 1
	req.Topics, req.TimeoutMillis = append(req.Topics, t), 10000
	resp, err := req.RequestWith(ctx, d.Client)
	if err != nil {
		return err
	}
	if c := resp.Topics[0].ErrorCode; c != 0 {
		return kerr.ErrorForCode(c)
	}
	return nil
}

// Produce sends a batch with one record of size bytes and returns the answer.
func (d *Dirs) Produce(ctx context.Context, topic string, partition int32, size int) (string, error) {
	b := batch.NewBuilder(batch.Options{})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, size), nil)
	v, err := b.Bytes()
	if err != nil {
		return "", err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	if t.TopicID, err = d.topicID(ctx, topic); err != nil {
		return "", err
	}
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, v
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := d.Ask(ctx, req)
	if err != nil {
		return "", err
	}
	return code(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode), nil
}

// Begin sends the first record to a partition. It retries until the leader knows the
// partition.
func (d *Dirs) Begin(ctx context.Context, topic string, partition int32) error {
	return rig.Poll(ctx, "the leader", func() (bool, error) {
		got, err := d.Produce(ctx, topic, partition, 10)
		return got == "ok", err
	})
}

func (d *Dirs) topicID(ctx context.Context, topic string) ([16]byte, error) {
	m, err := d.metadata(ctx, topic)
	return m.TopicID, err
}

func (d *Dirs) metadata(ctx context.Context, topic string) (kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = kmsg.StringPtr(topic)
	req.Topics = append(req.Topics, t)
	resp, err := d.Ask(ctx, req)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, err
	}
	return resp.(*kmsg.MetadataResponse).Topics[0], nil
}

// Directories returns the directory of each partition, by the partition's name, such as "t-0". The names of
// future copies have the suffix "+".
func (d *Dirs) Directories(ctx context.Context) (map[string]string, *kmsg.DescribeLogDirsResponse, error) {
	resp, err := d.Ask(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		return nil, nil, err
	}
	r := resp.(*kmsg.DescribeLogDirsResponse)
	out := map[string]string{}
	for _, dir := range r.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				name := fmt.Sprintf("%s-%d", t.Topic, p.Partition)
				if p.IsFuture {
					name += "+"
				}
				out[name] = dir.Dir
			}
		}
	}
	return out, r, nil
}

func (d *Dirs) other(path string) string {
	if path == d.paths[0] {
		return d.paths[1]
	}
	return d.paths[0]
}

func (d *Dirs) alter(ctx context.Context, topic string, partition int32, path string) (string, error) {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	dir := kmsg.NewAlterReplicaLogDirsRequestDir()
	dir.Dir = path
	dir.Topics = append(dir.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: topic, Partitions: []int32{partition}})
	req.Dirs = append(req.Dirs, dir)
	resp, err := d.Ask(ctx, req)
	if err != nil {
		return "", err
	}
	return code(resp.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode), nil
}
