package decide

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Any broker may come to lead a partition of a share group. A broker that does not know the group's order, delay or
// transactions would ignore them without an error.

func isQueueSetting(name string) bool { return strings.HasPrefix(name, "gregor.share.") }

// checkQueueSetting refuses to set such a key while a broker that ignores it is registered. A fenced broker counts,
// because it may return at any time.
func (e *Env) checkQueueSetting(res image.Resource, s setting) (err *Error) {
	if res.Type != image.GroupResource || s.value == nil || !isQueueSetting(s.name) || definition(res.Type, s.name) == nil {
		return nil
	}
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		if !extensions.Supports(b.Registration(), extensions.Gregor) {
			err = errorf(kerr.InvalidConfig, "%s cannot be set, because broker %d is Apache Kafka and would ignore it: "+
				"restart that broker with gregor, or unregister it if it is gone (kafka-cluster.sh unregister)", s.name, b.ID)
		}
		return err == nil
	})
	return err
}

// noteFormerClaimer lets the leaders of a group's partitions go on asking for its claims after a change has removed their setting.
func noteFormerClaimer(d *Decision, res image.Resource, s setting) {
	if res.Type == image.GroupResource && s.name == prop.GregorShareTransactionsEnable.Name() && s.value == nil {
		d.add(&records.ConfigRecord{ResourceType: image.FormerClaimers.Type, ResourceName: image.FormerClaimers.Name, Name: res.Name, Value: new("true")}, 0)
	}
}

// queueWarning returns a warning if a broker registers that ignores settings of groups, and "" otherwise.
func queueWarning(all *image.Configs, id ids.NodeID, broker extensions.Registration) string {
	if extensions.Supports(broker, extensions.Gregor) {
		return ""
	}
	var groups []string
	all.EachOf(image.GroupResource, func(group string, values map[string]string) {
		for _, name := range sortedNames(values) {
			if isQueueSetting(name) {
				groups = append(groups, group)
				return
			}
		}
	})
	if len(groups) == 0 {
		return ""
	}
	return fmt.Sprintf("Broker %d is Apache Kafka, and ignores the gregor.share.* settings of %d groups, such as %q: "+
		"their order, delays and exactly-once processing are at risk; run gregor on that broker, or delete the settings", id, len(groups), groups[0])
}
