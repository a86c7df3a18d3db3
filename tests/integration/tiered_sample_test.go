package integration

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// unpackSample returns the folder with what Apache Kafka 4.4.0 has written, and its properties with other ports and paths.
func unpackSample(t *testing.T) (dir string, properties map[string]string) {
	file, err := os.Open("../../storage/remote/testdata/kafka-4.4.0.tar.gz")
	check(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	check(t, err)
	dir, archive := t.TempDir(), tar.NewReader(unzipped)
	for h, err := archive.Next(); err != io.EOF; h, err = archive.Next() {
		if check(t, err); h.Typeflag == tar.TypeReg {
			name := filepath.Join(dir, h.Name)
			data, err := io.ReadAll(archive)
			check(t, err)
			check(t, os.MkdirAll(filepath.Dir(name), 0o755))
			check(t, os.WriteFile(name, data, 0o644))
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "server.properties"))
	check(t, err)
	ports, err := node.FreePorts(2)
	check(t, err)
	moved := strings.NewReplacer("23092", fmt.Sprint(ports[0]), "23093", fmt.Sprint(ports[1]),
		"=data\n", "="+filepath.Join(dir, "data")+"\n", "=bucket\n", "="+filepath.Join(dir, "bucket")+"\n")
	properties = map[string]string{}
	for line := range strings.Lines(moved.Replace(string(text))) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[key] = value
	}
	return dir, properties
}

// The second start has a snapshot, and another prefix for the settings of the store. The third has a damaged snapshot.
func TestKafkasSampleIsServed(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	dir, properties := unpackSample(t)
	written, begun := time.UnixMilli(sampleWrittenMs), time.Now() // with the present time, the records would have expired
	for run := range 3 {
		if run == 1 {
			properties["remote.log.storage.manager.impl.prefix"] = "mine."
			for key, value := range maps.Clone(properties) {
				if setting, ok := strings.CutPrefix(key, "rsm.config."); ok {
					delete(properties, key)
					properties["mine."+setting] = value
				}
			}
		}
		if run == 2 {
			name := filepath.Join(dir, "data", tier.SnapshotFile)
			snapshot, err := os.ReadFile(name)
			check(t, err)
			snapshot[len(snapshot)/2] ^= 1
			check(t, os.WriteFile(name, snapshot, 0o644))
		}
		n, err := inprocess.Start(ctx, inprocess.Options{Log: inprocess.SlogOutput(nil), Properties: properties,
			Now: func() time.Time { return written.Add(time.Since(begun)) }})
		check(t, err)
		t.Cleanup(func() { n.Close() })
		expectSample(ctx, t, n.Addr())
		check(t, n.Close())
	}
}

// The defaults of a server have three replicas of the internal topics.
func TestSingleNodeNeedsOnlyTheURL(t *testing.T) {
	t.Parallel()
	ports, err := node.FreePorts(2)
	check(t, err)
	bucket := t.TempDir()
	properties := map[string]string{"process.roles": "broker,controller", "node.id": "1", "log.dirs": t.TempDir(), "controller.listener.names": "CONTROLLER",
		"listeners":                fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", ports[0], ports[1]),
		"controller.quorum.voters": fmt.Sprintf("1@127.0.0.1:%d", ports[1]), "gregor.remote.storage.url": "file://" + filepath.ToSlash(bucket),
		"remote.log.storage.manager.class.name": "io.example.Store"}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	o := inprocess.Options{Log: inprocess.SlogOutput(nil), Properties: properties, ClusterID: "8OZk9lJ8TQGDxZlwIOpS0w"}
	if _, err := inprocess.Start(ctx, o); err == nil || !strings.Contains(err.Error(), "io.example.Store is not built in") {
		t.Fatalf("with an unknown class: %v", err)
	}
	delete(properties, "remote.log.storage.manager.class.name")
	properties["remote.log.metadata.manager.class.name"] = "io.example.Metadata"
	if _, err := inprocess.Start(ctx, o); err == nil || !strings.Contains(err.Error(), "lose the remote segments") {
		t.Fatalf("with an unknown manager of metadata: %v", err)
	}
	delete(properties, "remote.log.metadata.manager.class.name")
	n, err := inprocess.Start(ctx, o)
	check(t, err)
	defer n.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.MetadataMinAge(10*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(t, err)
	defer client.Close()
	c := &tieredCluster{Rig: rig.Rig{T: t, Ctx: ctx, Client: client}, next: map[string]int64{}}
	c.create("t", []int32{1})
	c.produce("t", segmentRecords+1)
	c.awaitStats(1, "t", "a segment is copied", func(s extensions.RemoteLog) bool { return s.Segments == 1 })
	if manifests, _ := filepath.Glob(filepath.Join(bucket, "t-*", "0", "*.rsm-manifest")); len(manifests) != 1 {
		t.Errorf("the folder has the manifests %v", manifests)
	}
}

const sampleWrittenMs = 0x01a2b0e3e53a + 600_000

func expectSample(ctx context.Context, t *testing.T, addr string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("plain", "lz4", "txn"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond))
	check(t, err)
	defer client.Close()
	for got := map[string]int{}; got["plain"] < 2000 || got["lz4"] < 2000 || got["txn"] < 200; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("only these records came: %v", got)
		}
		for _, r := range fetches.Records() {
			i := got[r.Topic]
			if want := fmt.Sprintf("%06d ", i) + strings.Repeat(fmt.Sprintf("the quick brown fox %d ", i*7919%1000), 4); string(r.Value) != want {
				t.Fatalf("%s: record %d is %q", r.Topic, i, r.Value)
			}
			got[r.Topic]++
		}
	}
}
