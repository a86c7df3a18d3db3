package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestQueueSettingsAreRefusedBesideApacheKafka(t *testing.T) {
	e, id := threeBrokers(t, false)
	for _, prefix := range []string{"Apache Kafka", extensions.GregorPrefix} {
		restartAs(t, e, prefix, e.Image.Topics.ByID(id).Partitions[0].Replicas...)
		for _, name := range []string{"order", "transactions.enable", "deliver.at.enable", "max.age.ms", "job.timeout.ms"} {
			err := e.checkQueueSetting(image.Resource{Type: image.GroupResource, Name: "g"}, setting{name: "gregor.share." + name, value: new("1")})
			if (err == nil) != (prefix == extensions.GregorPrefix) {
				t.Errorf("%s with the prefix %q: %v", name, prefix, err)
			}
		}
	}
}
