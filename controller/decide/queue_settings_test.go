package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestNewerQueueSettingsNeedNewerBrokers(t *testing.T) {
	e, id := threeBrokers(t, false)
	for _, prefix := range []string{extensions.UndeletePrefix, extensions.SchedulePrefix} {
		restartAs(t, e, prefix, e.Image.Topics.ByID(id).Partitions[0].Replicas...)
		for name, newer := range map[string]bool{"order": false, "retry.backoff.ms": false, "retry.backoff.max.ms": false, "transactions.enable": false,
			"deliver.at.enable": true, "delivery.delay.ms": true, "max.age.ms": true, "order.block.enable": true, "order.max.records": true} {
			err := e.checkQueueSetting(image.Resource{Type: image.GroupResource, Name: "g"}, setting{name: "gregor.share." + name, value: new("1")})
			if (err != nil) != (newer && prefix == extensions.UndeletePrefix) {
				t.Errorf("%s with the prefix %q: %v", name, prefix, err)
			}
		}
		if e.checkQueueSetting(image.Resource{Type: image.GroupResource, Name: "g"}, setting{name: "gregor.share.job.timeout.ms", value: new("1")}) == nil {
			t.Errorf("long jobs are allowed without their feature, with the prefix %q", prefix)
		}
	}
}
