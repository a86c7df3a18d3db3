package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// describeQuorum lets the quorum answer. If the request asks for the registered controllers, it adds them from the image.
func (s *Server) describeQuorum() handle {
	return typed(func(r *request, req *kmsg.DescribeQuorumRequest) {
		s.parts.Quorum.Handle(req, r.listener, func(resp kmsg.Response) {
			described, ok := resp.(*kmsg.DescribeQuorumResponse)
			if ok && extensions.ControllersTag.In(&req.UnknownTags) {
				extensions.ControllersTag.Set(&described.UnknownTags, controllerListeners(s.parts.Active.Image()))
			}
			r.reply(resp)
		})
	})
}

func controllerListeners(img *image.Image) map[ids.NodeID][]extensions.Listener {
	all := map[ids.NodeID][]extensions.Listener{}
	img.Cluster.EachController(func(c *image.Controller) bool {
		for _, e := range c.Endpoints {
			all[c.ID] = append(all[c.ID], extensions.Listener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		return true
	})
	return all
}
