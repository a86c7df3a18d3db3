package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Any broker may come to lead a partition of a share group. A broker that does not know the group's order, delay or
// transactions would ignore them without an error.

func isQueueSetting(name string) bool { return strings.HasPrefix(name, configs.QueueKeyPrefix) }

var queueMarkerKey = prop.GregorShareQueue.Name()

// markQueue returns the changes of a resource, such that a group with an option has gregor.share.queue=true. A marked
// queue relies on its stored holds. So only PlaceHolds marks an old queue, and none is marked while a broker stores no holds.
func (e *Env) markQueue(res image.Resource, before, after map[string]string, changes []setting) ([]setting, *Error) {
	if res.Type != image.GroupResource {
		return changes, nil
	}
	_, namesMarker := after[queueMarkerKey]
	hasOption, isMarked := configs.HasQueueOption(after), configs.IsMarkedQueue(after)
	mayMark := configs.IsMarkedQueue(before) || !configs.IsUnmarkedQueue(before) && e.Image.Cluster.StoreHolds()
	switch {
	case hasOption && namesMarker && !isMarked:
		return nil, errorf(kerr.InvalidConfig, "A group with other gregor.share keys is a queue: set %s=true, or remove those keys.", queueMarkerKey)
	case !hasOption && isMarked && !mayMark:
		return nil, errorf(kerr.InvalidConfig, "%s cannot be set during an upgrade: try again a minute after the last node's restart.", queueMarkerKey)
	case !hasOption || isMarked && mayMark:
		return changes, nil
	}
	changes = slices.DeleteFunc(changes, func(s setting) bool { return s.name == queueMarkerKey })
	if _, hadMarker := before[queueMarkerKey]; !mayMark && hadMarker {
		changes = append(changes, setting{name: queueMarkerKey})
	} else if mayMark && !configs.IsMarkedQueue(before) {
		changes = append(changes, setting{queueMarkerKey, new("true")})
	}
	return changes, nil
}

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
	if err == nil && s.name == prop.GregorSharePaused.Name() && !e.Image.Cluster.AllSupport(extensions.SteersQueues) {
		return errorf(kerr.InvalidConfig, "%s cannot be set, because a broker runs an older release of gregor and would ignore it: "+
			"finish the upgrade, or unregister that broker if it is gone (kafka-cluster.sh unregister)", s.name)
	}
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
	if extensions.Supports(broker, extensions.SteersQueues) {
		return ""
	}
	var groups, paused []string
	all.EachOf(image.GroupResource, func(group string, values map[string]string) {
		if configs.IsQueue(values) && !extensions.Supports(broker, extensions.Gregor) {
			groups = append(groups, group)
		}
		if configs.IsPaused(values) {
			paused = append(paused, group)
		}
	})
	if len(groups) == 0 && len(paused) > 0 {
		return fmt.Sprintf("Broker %d cannot pause share groups, and delivers the jobs of %d paused ones, such as %q: "+
			"upgrade that broker, or stop their workers", id, len(paused), paused[0])
	}
	if len(groups) == 0 {
		return ""
	}
	return fmt.Sprintf("Broker %d is Apache Kafka, and ignores the gregor.share.* settings of %d groups, such as %q: "+
		"their order, delays and exactly-once processing are at risk; run gregor on that broker, or delete the settings", id, len(groups), groups[0])
}
