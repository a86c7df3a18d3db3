package integration

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// tieredTopics are the topics in testdata/tiered.tar.gz. Apache Kafka 4.4.0 wrote its folder data/ with Aiven's plugin
// for tiered storage. All their records are only in the bucket.
var tieredTopics = []string{"plain", "lz4", "txn"}

// onTieredFolder returns a node that is not started, on the data folder of testdata/tiered.tar.gz.
func onTieredFolder(t *testing.T) *node.Server {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	srv := rig.NewNode(t, node.Place{Static: true}, map[string]string{"remote.log.storage.system.enable": "true", "log.retention.check.interval.ms": "10"})
	check(os.RemoveAll(srv.LogDir()))
	f, err := os.Open("testdata/tiered.tar.gz")
	check(err)
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	check(err)
	for archive := tar.NewReader(unzipped); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return srv
		}
		check(err)
		if name := filepath.Clean(h.Name); h.Typeflag == tar.TypeReg && strings.HasPrefix(name, "data/") {
			content, err := io.ReadAll(archive)
			check(err)
			path := filepath.Join(srv.Dir(), name)
			check(os.MkdirAll(filepath.Dir(path), 0o755))
			check(os.WriteFile(path, content, 0o644))
		}
	}
}

// tieredFiles returns the content of the files of the tiered topics, and their lines in the checkpoint of log starts.
func tieredFiles(t *testing.T, srv *node.Server) map[string]string {
	t.Helper()
	out := map[string]string{}
	read := func(path string) string {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	for _, topic := range tieredTopics {
		paths, _ := filepath.Glob(filepath.Join(srv.LogDir(), topic+"-0", "*"))
		for _, path := range paths {
			out[path] = read(path)
		}
		for line := range strings.Lines(read(filepath.Join(srv.LogDir(), "log-start-offset-checkpoint"))) {
			if strings.HasPrefix(line, topic+" ") {
				out[topic] = line
			}
		}
	}
	return out
}

// Apache Kafka deletes the remote segments before a log's start and first leader epoch, so gregor must change neither.
func TestTieredTopicsAreLeftAlone(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		srv := onTieredFolder(t)
		before := tieredFiles(t, srv)
		for _, killed := range []bool{true, false, false} { // a clean stop recovers the logs that were not opened since a crash
			if err := srv.Start(); err != nil {
				t.Fatal(err)
			}
			cl := rig.Client(t, srv)
			adm := kadm.NewClient(cl)
			for _, topic := range tieredTopics {
				if p := rig.PartitionsOf(t, ctx, adm, topic)[0]; p.Leader != -1 {
					t.Errorf("%s has the leader %d", topic, p.Leader)
				}
				req := kmsg.NewPtrListOffsetsRequest()
				req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -2}}}}
				resp, err := req.RequestWith(ctx, cl.Broker(1))
				if err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.NotLeaderForPartition.Code {
					t.Errorf("ListOffsets of %s: %+v, %v", topic, resp, err)
				}
			}
			if _, err := adm.DescribeAllLogDirs(ctx, nil); err != nil {
				t.Fatal(err)
			}
			if killed {
				if err := srv.Kill(); err != nil {
					t.Fatal(err)
				}
			} else {
				rig.Stop(t, srv)
			}
			if after := tieredFiles(t, srv); !maps.Equal(before, after) {
				t.Fatalf("the files have changed from\n%q\nto\n%q", before, after)
			}
		}
		if n := strings.Count(srv.Output(), "has tiered storage"); n != 3*len(tieredTopics) {
			t.Errorf("%d lines name the cause, want one per topic and start:\n%s", n, srv.Output())
		}
	})
}

func TestTieredStorageCanBeTurnedOffButNotOn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		srv := onTieredFolder(t)
		if err := srv.Start(); err != nil {
			t.Fatal(err)
		}
		cl := rig.Client(t, srv)
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "new"); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("creating a tiered topic: %v", err)
		}
		altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}, {Name: "remote.log.delete.on.disable", Value: new("true")}}, "plain")
		if err != nil || altered[0].Err != nil {
			t.Fatal(altered, err)
		}
		r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "plain"}).First()
		if err != nil || r.Offset != 2000 {
			t.Errorf("the next record has offset %d: %v", r.Offset, err)
		}
	})
}

// A separate controller accepts tiered topics, because the brokers may be Apache Kafka's.
func TestBrokersStepAsideWhileATopicIsTiered(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		settings := map[string]string{"remote.log.storage.system.enable": "true"}
		brokers, adm := rig.TwoBrokers(t, ctx, rig.StartAt(t, node.Place{ID: 9, Roles: "controller"}, settings), settings)
		if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 2, nil, "t")); err != nil {
			t.Fatal(err)
		}
		cl := rig.ClusterClient(t, brokers)
		for i, tiered := range []string{"false", "true", "false"} {
			altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: &tiered}, {Name: "remote.log.delete.on.disable", Value: new("true")}}, "t")
			if err != nil || altered[0].Err != nil {
				t.Fatal(altered, err)
			}
			want := map[string]int{"false": 2, "true": 1}[tiered] // the controller keeps the last member
			rig.Until(t, "the ISR", func() bool {
				p := rig.PartitionsOf(t, ctx, adm, "t")
				return len(p) == 1 && len(p[0].ISR) == want
			})
			if tiered == "true" {
				continue
			}
			if r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t"}).First(); err != nil || r.Offset != int64(i/2) {
				t.Fatalf("offset %d: %v", r.Offset, err)
			}
		}
	})
}
