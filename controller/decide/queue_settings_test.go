package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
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

func TestPauseNeedsUpgradedBrokersAndMakesNoQueue(t *testing.T) {
	e := newHoldsEnv(t, extensions.StoresHolds.Feature(), extensions.SteersQueues.Feature())
	if err := e.change(queueQ, "gregor.share.paused=true"); err != nil || configs.IsQueue(e.Image.Configs.Of(queueQ)) {
		t.Fatalf("error %v, settings %v", err, e.Image.Configs.Of(queueQ))
	}
	e.register(extensions.StoresHolds.Feature())
	if queueWarning(e.Image.Configs, 1, e.Image.Cluster.Broker(1).Registration()) == "" {
		t.Error("no warning of a broker that ignores the pause")
	}
	if err := e.change(queueQ, "gregor.share.paused"); err != nil {
		t.Errorf("a pause cannot end beside an older broker: %v", err)
	}
	if err := e.change(queueQ, "gregor.share.paused=true"); err == nil {
		t.Error("a pause begins beside an older broker")
	}
}
