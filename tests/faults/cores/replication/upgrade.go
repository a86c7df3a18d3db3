package replication

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// upgrade turns on eligible leader replicas, and repeats this until it is committed.
func (s *simulation) upgrade() {
	if s.controller.committedImage().Features.ELR() {
		s.hit(Upgrade)
		return
	}
	req, f := kmsg.NewPtrUpdateFeaturesRequest(), kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	req.Version, f.Feature, f.MaxVersionLevel, f.UpgradeType = 2, image.ELRVersionFeature, 1, 1
	req.FeatureUpdates = append(req.FeatureUpdates, f)
	s.log("turn on eligible leader replicas")
	s.controller.do(func(e *decide.Env) (decide.Decision, error) { return decide.UpdateFeatures(e, req) }, func(resp kmsg.Response, err error) {
		if err != nil || resp.(*kmsg.UpdateFeaturesResponse).ErrorCode != 0 {
			fail("update features: %+v %v", resp, err)
		}
	})
	s.after(1000, s.upgrade)
}

// leaderless reports whether a partition has no leader.
func (s *simulation) leaderless() (some bool) {
	s.controller.latest().Topics.Each(func(t *image.Topic) bool {
		some = slices.ContainsFunc(t.Partitions, func(p *image.Partition) bool { return !p.HasLeader() })
		return !some
	})
	return some
}
