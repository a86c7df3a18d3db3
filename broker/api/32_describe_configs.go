package api

import (
	"maps"

	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/describe"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeConfigs, versions 1 to 4, is answered by package describe.
func describeConfigsHandler(cluster *Cluster, config *liveconfig.Config, node ids.NodeID, loggers *loglevels.Levels) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeConfigsRequest) {
		img := cluster.Image()
		n := &describe.Node{ID: node, Layers: config.Layers(), DefaultReplicas: img.Cluster.DefaultReplicas,
			Topic: func(name string) (map[string]string, bool) {
				return cluster.topicConfigs(img, name), img.Topics.ByName(name) != nil
			},
			ResourceProps: func(t kmsg.ConfigResourceType, name string) map[string]string {
				return img.Configs.Of(image.Resource{Type: int8(t), Name: name})
			},
			Levels: loggers.All,
		}
		c.Reply(describe.Answer(n, r))
	})
}

// topicConfigs returns the settings of a topic. A new gregor.mirror.source is shown only when no append acts on the former
// one, which takes long if a disk hangs.
func (c *Cluster) topicConfigs(img *image.Image, topic string) map[string]string {
	if c.FormerMirrorSource == nil {
		return img.Configs.Topic(topic)
	}
	former, inUse := c.FormerMirrorSource(topic)
	if !inUse {
		return img.Configs.Topic(topic)
	}
	shown, key := map[string]string{}, prop.GregorMirrorSource.Name()
	maps.Copy(shown, img.Configs.Topic(topic))
	delete(shown, key)
	if former != "" {
		shown[key] = former
	}
	return shown
}
