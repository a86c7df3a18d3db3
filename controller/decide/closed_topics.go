package decide

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// gregor.mirror.source closes a topic. A leader that does not know the key would accept producers, and a controller
// that does not know it would obey a mirror after the promotion.

var mirrorSourceKey = prop.GregorMirrorSource.Name()

// checkClosing refuses to close a topic that the brokers write themselves, or that some node would keep open. A fenced
// broker counts, because it may return at any time. A closed topic may always get another value: a promotion needs that.
func checkClosing(e *Env, res image.Resource, s setting) (err *Error) {
	if s.name != mirrorSourceKey || s.value == nil || strings.TrimSpace(*s.value) == "" {
		return nil
	}
	switch {
	case res.Type != image.TopicResource:
		return errorf(kerr.InvalidConfig, "%s closes only a topic that has it: set it on each topic.", s.name)
	case image.IsInternalTopic(res.Name) || res.Name == ids.RemoteMetadataTopic:
		return errorf(kerr.InvalidConfig, "%s cannot be closed with %s, because the brokers write it themselves.", res.Name, s.name)
	case e.Image.Configs.MirrorSource(res.Name) != "":
		return nil
	}
	if id := apacheKafkaVoter(e); id != ids.NoNode {
		return errorf(kerr.InvalidConfig, "%s cannot be set, because controller %d is Apache Kafka "+
			"and would ignore it: restart it with gregor.", s.name, id)
	}
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		if !extensions.Supports(b.Registration(), extensions.Gregor) {
			err = errorf(kerr.InvalidConfig, "%s cannot be set, because broker %d is Apache Kafka "+
				"and would ignore it: restart that broker with gregor, or unregister it if it is gone "+
				"(kafka-cluster.sh unregister).", s.name, b.ID)
		}
		return err == nil
	})
	return err
}

// checkMirrorTag refuses the change of a topic whose gregor.mirror.source is not the one that the request names.
func checkMirrorTag(img *image.Image, topic string, tags *kmsg.Tags) *Error {
	source, tagged := extensions.MirrorTag.Get(tags)
	if !tagged || img.Topics.ByName(topic) == nil { // the caller reports a missing topic
		return nil
	}
	if err := img.Configs.CheckMirrorSource(topic, source); err != nil {
		return errorf(kerr.PolicyViolation, "%v", err)
	}
	return nil
}

// closedTopicsWarning returns a warning if a node registers that would keep closed topics open, and "" otherwise.
func closedTopicsWarning(all *image.Configs, role string, id ids.NodeID, node extensions.Registration) string {
	if extensions.Supports(node, extensions.Gregor) {
		return ""
	}
	var closed []string
	all.EachOf(image.TopicResource, func(topic string, _ map[string]string) {
		if all.MirrorSource(topic) != "" {
			closed = append(closed, topic)
		}
	})
	if len(closed) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %d is Apache Kafka, and ignores %s of %d closed topics, such as %q: "+
		"producers or a replaced mirror could change them; run gregor on that node",
		role, id, mirrorSourceKey, len(closed), closed[0])
}
