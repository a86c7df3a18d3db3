package decide

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func inRacks(t *testing.T, racks, brokers int) *Env {
	e, d := kafkaLike(t), Decision{}
	e.Image = image.Empty()
	for i := range brokers {
		d.add(&records.RegisterBrokerRecord{BrokerID: ids.NodeID(i), Rack: new(fmt.Sprint(i % racks))}, 4)
	}
	e.apply(t, d)
	return e
}

func TestTopicUsesAsManyBrokersAsItCan(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		racks := rapid.IntRange(1, 6).Draw(rt, "racks")
		brokers := racks * rapid.IntRange(1, 8).Draw(rt, "per rack")
		e, factor := inRacks(t, racks, brokers), rapid.IntRange(1, min(brokers, 5)).Draw(rt, "factor")
		var topic []*image.Partition
		holds := map[ids.NodeID]int{}
		for range 4 { // the topic grows
			added, err := e.place(rapid.IntRange(1, brokers).Draw(rt, "partitions"), factor, topic...)
			if err != nil {
				rt.Fatal(err)
			}
			for _, p := range added {
				topic = append(topic, p)
				for _, id := range p.Replicas {
					holds[id]++
					if mean := len(topic) * factor / brokers; holds[id] > mean+2 {
						rt.Fatalf("the replicas are uneven: %v", holds)
					}
				}
				if len(holds) != min(brokers, len(topic)*factor) {
					rt.Fatalf("%d partitions use only %d of %d brokers", len(topic), len(holds), brokers)
				}
			}
		}
	})
}
