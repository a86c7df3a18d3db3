package active

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
)

// Leaders must not see a dead broker that has left their ISRs and is not fenced yet.
func TestBrokerWithManyPartitionsIsFencedInOneBatch(t *testing.T) {
	b := newBusyController(t)
	for _, name := range []string{"a", "b"} {
		run(b, decide.CreateTopics, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 7500, ReplicationFactor: 2}}})
	}
	before, first := len(b.stage.log), b.EndOffset()
	b.request(func(e *decide.Env) (decide.Decision, error) { return decide.Fence(e, 1), nil }, func(kmsg.Response, error) {}, b.now)
	if batches, records := len(b.stage.log)-before, b.EndOffset()-first; batches != 1 || records != 15_001 {
		t.Errorf("%d records in %d batches", records, batches)
	}
}
