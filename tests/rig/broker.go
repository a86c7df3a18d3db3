package rig

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// BoundClients finds the address of the listener PLAINTEXT in a log.
var BoundClients = regexp.MustCompile(`"name": "PLAINTEXT", "bound": "([^"]+)"`)

// Broker is a running node with a client. Unlike those of StartNode, it has nearly all defaults of a server, for tests of properties.
type Broker struct {
	*Program
	Address string
	Client  *kgo.Client
}

// StartBroker starts a cluster of one node. Each property has the form key=value.
func StartBroker(t *testing.T, properties ...string) *Broker {
	t.Helper()
	return StartFormatted(t, Formatted(t, append(properties, "transaction.state.log.replication.factor=1")...))
}

// StartFormatted starts a node whose directories are formatted.
func StartFormatted(t *testing.T, file string) *Broker {
	t.Helper()
	b := &Broker{Program: Launch(t, "server", file)}
	b.AwaitOutput("Kafka Server started")
	b.Address = BoundClients.FindStringSubmatch(b.Stdout.String())[1]
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(8, 9)  // last OffsetCommit version that uses topic names instead of ids
	versions.SetMaxKeyVersion(1, 12) // last Fetch version that uses topic names instead of ids
	var err error
	if b.Client, err = loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.RetryTimeout(5*time.Second), kgo.MaxVersions(versions)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Client.Close)
	return b
}

// Ask sends a request to the broker and returns the response.
func Ask[R kmsg.Response](b *Broker, req kmsg.Request) R {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	resp, err := b.Client.Broker(1).RetriableRequest(ctx, req)
	if err != nil {
		b.T.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp.(R)
}

// Create creates a topic, and returns the controller's refusal.
func (b *Broker) Create(topic string, partitions int32, replicas int16) error {
	b.T.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, partitions, replicas
	req.Topics = append(req.Topics, one)
	return kerr.ErrorForCode(Ask[*kmsg.CreateTopicsResponse](b, req).Topics[0].ErrorCode)
}

// Connects opens another connection. The bool is true if the broker answers a request on it.
func (b *Broker) Connects() (net.Conn, bool) {
	b.T.Helper()
	c, err := loopback.Dial(b.Address)
	Must(b.T, err)
	b.T.Cleanup(func() { c.Close() })
	// ApiVersions v0 without a client id
	if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}); err != nil {
		return c, false
	}
	_, err = io.ReadFull(c, make([]byte, 8))
	return c, err == nil
}

// CreateWith creates a topic with one partition. Each setting has the form key=value.
func (b *Broker) CreateWith(topic string, settings ...string) {
	b.T.Helper()
	values := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		values[key] = &value
	}
	if _, err := kadm.NewClient(b.Client).CreateTopic(b.T.Context(), 1, 1, values, topic); err != nil {
		b.T.Fatalf("%s %v: %v", topic, settings, err)
	}
}

// SetQuota sets a quota of an entity. The argument entity has pairs of a type and a name; the name ""
// means the default entity.
func (b *Broker) SetQuota(key string, value float64, entity ...string) {
	b.T.Helper()
	req, e := kmsg.NewPtrAlterClientQuotasRequest(), kmsg.NewAlterClientQuotasRequestEntry()
	for i := 0; i < len(entity); i += 2 {
		p := kmsg.AlterClientQuotasRequestEntryEntity{Type: entity[i]}
		if entity[i+1] != "" {
			p.Name = &entity[i+1]
		}
		e.Entity = append(e.Entity, p)
	}
	e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}
	req.Entries = append(req.Entries, e)
	if r := Ask[*kmsg.AlterClientQuotasResponse](b, req).Entries[0]; r.ErrorCode != 0 {
		b.T.Fatalf("quota of %v: %v", entity, kerr.ErrorForCode(r.ErrorCode))
	}
}

// CreateOn creates a topic with one partition on the given replicas.
func (b *Broker) CreateOn(topic string, replicas ...int32) {
	b.T.Helper()
	Must(b.T, kerr.ErrorForCode(Ask[*kmsg.CreateTopicsResponse](b, CreateRequest(topic, replicas...)).Topics[0].ErrorCode))
}

// BoundControllers finds the address of the controller listener in a log.
var BoundControllers = regexp.MustCompile(`"name": "CONTROLLER", "bound": "([^"]+)"`)

// Configuration writes a server.properties for a node on free ports.
func Configuration(t *testing.T, lines ...string) string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	text := "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=127.0.0.1:1\noffsets.topic.replication.factor=1\nlog.dirs=" + filepath.Join(dir, "data") + "\n" +
		strings.Join(lines, "\n") + "\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Formatted writes a configuration file and formats the directories that the file names.
func Formatted(t *testing.T, lines ...string) string {
	t.Helper()
	file := Configuration(t, lines...)
	args := []string{"format", "-c", file, "-t", node.ClusterID}
	if !strings.Contains(strings.Join(lines, " "), "process.roles=broker") {
		args = append(args, "--standalone")
	}
	Launch(t, args...).AwaitExit(0)
	return file
}

// AwaitFile waits until a file whose path matches the pattern contains the text. Its timeout is
// shorter than the default interval of the tested keys, so the test fails if a key has no effect.
func AwaitFile(t *testing.T, pattern, text string) {
	t.Helper()
	if !Within(30*time.Second, func() bool {
		paths, err := filepath.Glob(pattern)
		Must(t, err)
		return slices.ContainsFunc(paths, func(path string) bool {
			content, err := os.ReadFile(path)
			return err == nil && regexp.MustCompile(text).Match(content)
		})
	}) {
		t.Fatalf("no file %s contains %q", pattern, text)
	}
}

// CreateRequest returns the request for a topic with one partition on the given replicas.
func CreateRequest(topic string, replicas ...int32) *kmsg.CreateTopicsRequest {
	req, one := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, -1, -1
	one.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	req.Version, req.Topics = 7, append(req.Topics, one)
	return req
}

// StartSecond starts the broker 2 in the cluster of broker 1, which is also the controller.
func (b *Broker) StartSecond(properties ...string) *Broker {
	b.T.Helper()
	controller := BoundControllers.FindStringSubmatch(b.Stdout.String())[1]
	return StartFormatted(b.T, Formatted(b.T, append([]string{"process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0",
		"controller.quorum.bootstrap.servers=" + controller}, properties...)...))
}
