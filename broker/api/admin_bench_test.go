package api

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func benchCluster(b *testing.B, topics int) *Cluster {
	recs := threeBrokers()[:3]
	for i := range topics {
		recs = append(recs, topicRecords(fmt.Sprintf("topic-%05d", i), fmt.Sprintf("%08x", i), []ids.NodeID{1, 3}, 1, 1, 1)...)
	}
	img := imageOf(b, recs...)
	return &Cluster{ID: "5L6g3nShT-eMCtK--X86sw", Image: func() *image.Image { return img }, KRaftVersion: func() int16 { return 1 }}
}

// BenchmarkMetadataAll requests the metadata of 5,000 topics with 3 partitions each.
func BenchmarkMetadataAll(b *testing.B) {
	c := benchCluster(b, 5000)
	img := c.Image()
	key := fullKey{listener: "PLAINTEXT", version: 12, clusterOps: noOperations}
	var buf []byte
	b.Run("first", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			var a fullAnswer
			c.encodeAll(&a, img, c.view(img, "PLAINTEXT"), key)
			b.SetBytes(int64(len(a.before) + len(a.after)))
		}
	})
	b.Run("next", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			buf = c.allTopics(img, c.view(img, "PLAINTEXT"), key).AppendTo(buf[:0])
		}
	})
}

// BenchmarkMetadataOfUser requests the metadata of all 10,000 topics, with 3 partitions each. Without an
// authorizer, and for super users, the response is encoded once for all clients, and otherwise once for each user.
func BenchmarkMetadataOfUser(b *testing.B) {
	c := benchCluster(b, 10_000)
	img := c.Image()
	var buf []byte
	b.Run("without authorizer", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			buf = c.allTopics(img, c.view(img, "PLAINTEXT"), fullKey{listener: "PLAINTEXT", version: 12, clusterOps: noOperations}).AppendTo(buf[:0])
		}
	})
	rules, err := authz.New("User:admin", false)
	if err != nil {
		b.Fatal(err)
	}
	entry := &image.ACL{ResourceType: int8(kmsg.ACLResourceTypeTopic), PatternType: 4, ResourceName: "topic-",
		Principal: "User:alice", Host: "*", Operation: int8(opRead), Permission: 3}
	user := fullKey{listener: "PLAINTEXT", version: 12, clusterOps: noOperations, rules: rules.Apply([]image.Change[*image.ACL]{{New: entry}}),
		client: authz.Client{Principal: principal.Principal{Type: principal.User, Name: "alice"}}}
	b.Run("with permissions", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			buf = c.allTopics(img, c.view(img, "PLAINTEXT"), user).AppendTo(buf[:0])
		}
		if len(buf) < 10_000*64 {
			b.Fatalf("the response has only %d bytes", len(buf))
		}
	})
}

// BenchmarkMetadataOne requests the metadata of one topic.
func BenchmarkMetadataOne(b *testing.B) {
	c := benchCluster(b, 5000)
	name := "topic-02500"
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &name
	r.Topics = append(r.Topics, t)
	m := &metadata{cluster: c}
	var buf []byte
	b.ReportAllocs()
	for b.Loop() {
		img := c.Image()
		w := newMetadataWriter(r.Version, c.view(img, "PLAINTEXT"), false, &access{})
		w.brokers(c.ID)
		w.controller(w.view.randomAliveBroker())
		m.writeByName(w, img, nil, r)
		w.end(noOperations)
		buf = (&encoded{body: w.b}).AppendTo(buf[:0])
	}
}

// BenchmarkConnect opens an in-memory connection and sends the first two requests of a
// client, ApiVersions and Metadata.
func BenchmarkConnect(b *testing.B) {
	w := newAdminWorld(b, kafkaWorld()...)
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "bench", "1"
	versions.Version = 4
	name := "a"
	about := kmsg.NewPtrMetadataRequest()
	about.Version = 12
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &name
	about.Topics = append(about.Topics, t)
	first, second := versions.AppendTo(nil), about.AppendTo(nil)
	b.ReportAllocs()
	for b.Loop() {
		nc, err := w.dial(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		exchange(b, nc, true, 18, 4, first)
		exchange(b, nc, true, 3, 12, second)
		nc.Close()
	}
}
