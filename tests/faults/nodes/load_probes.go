package nodes

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const probesTopic = "probes"

// startProbes gives each broker a partition with one replica, and writes to it with a new client each time. So it shows
// that a broker accepts connections, logins and records whatever happens to the others. The records may be lost.
func startProbes(r *run) (func() error, error) {
	t := r.replicated(probesTopic, -1, "min.insync.replicas", "1")
	t.ReplicationFactor = -1
	for p := range int32(r.size[brokers]) {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{p + 1}})
	}
	if err := r.createTopic(t); err != nil {
		return nil, err
	}
	for id := 1; id <= r.size[brokers]; id++ {
		probe := r.watch(&progress{name: fmt.Sprint("the probe of broker ", id), broker: id})
		r.write(func(ctx context.Context) {
			r.every(ctx, r.timeout/2, func(ctx context.Context) {
				begun := r.now()
				cl := r.newClient(kgo.SeedBrokers(r.cluster.Addresses(id).Client), kgo.WithContext(ctx), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
				defer cl.Close()
				err := produceAndWait(ctx, cl, &kgo.Record{Topic: t.Topic, Partition: int32(id - 1)})
				if r.unexpected(probe.name, err); err == nil {
					probe.mark(begun)
				}
			})
		})
	}
	return nil, nil
}
