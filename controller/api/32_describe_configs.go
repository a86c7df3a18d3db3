package api

import (
	"strconv"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/describe"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// nodeConfig caches this node's configuration for one version of the dynamic configuration.
type nodeConfig struct {
	of *image.Configs
	*describe.Layers
}

// describeConfigs describes the configuration of this controller and all dynamic
// configurations, for tools that connect to a controller directly (KIP-919).
func (s *Server) describeConfigs() handle {
	return typed(func(r *request, req *kmsg.DescribeConfigsRequest) {
		img := s.parts.Active.Image()
		n := &describe.Node{ID: s.parts.Node.ID, Layers: s.layers(img.Configs), DefaultReplicas: img.Cluster.DefaultReplicas,
			Topic: func(name string) (map[string]string, bool) {
				return img.Configs.Topic(name), img.Topics.ByName(name) != nil
			},
			ResourceProps: func(t kmsg.ConfigResourceType, name string) map[string]string {
				return img.Configs.Of(image.Resource{Type: int8(t), Name: name})
			},
			Levels: s.parts.Loggers.All,
		}
		r.reply(describe.Answer(n, req))
	})
}

func (s *Server) layers(of *image.Configs) *describe.Layers {
	if l := s.configured.Load(); l != nil && l.of == of {
		return l.Layers
	}
	mine := image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(s.parts.Node.ID))}
	l := &nodeConfig{of, describe.NewLayers(s.parts.Node.Config, of.Of(mine), of.Of(image.Resource{Type: image.BrokerResource}))}
	s.configured.Store(l)
	return l.Layers
}
