package api

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// software matches valid names and versions of client software.
var software = lazyregexp.New(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// apiVersions returns the supported API versions of this listener and the features of the cluster. The
// epoch of the features is the offset of their latest change. Brokers return a different epoch: the
// end offset of their image. Since version 3, the request contains the name and version of the client
// software.
func (s *Server) apiVersions() handle {
	keys := apikey.Advertised(apikey.Controller, s.parts.UnstableVersions)
	return typed(func(r *request, req *kmsg.ApiVersionsRequest) {
		resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
		if req.Version >= 3 && !(software.MatchString(req.ClientSoftwareName) && software.MatchString(req.ClientSoftwareVersion)) {
			resp.ErrorCode = kerr.InvalidRequest.Code
			r.reply(resp)
			return
		}
		if resp.ErrorCode = apikey.CheckRecipient(req, s.parts.Node.ClusterID, int32(s.parts.Node.ID)); resp.ErrorCode != 0 {
			r.reply(resp)
			return
		}
		resp.ApiKeys = keys
		s.features(resp)
		r.reply(resp)
	})
}

func (s *Server) features(resp *kmsg.ApiVersionsResponse) {
	for _, f := range image.SupportedFeatures() {
		if resp.Version < 4 && f.Min == 0 {
			continue // leave the feature out: clients that use these request versions cannot read level 0
		}
		k := kmsg.NewApiVersionsResponseSupportedFeature()
		k.Name, k.MinVersion, k.MaxVersion = f.Feature, f.Min, f.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, k)
	}
	f := s.parts.Active.Image().Features
	resp.FinalizedFeaturesEpoch = -1
	add := func(name string, level int16) bool {
		if level > 0 {
			k := kmsg.NewApiVersionsResponseFinalizedFeature()
			k.Name, k.MinVersionLevel, k.MaxVersionLevel = name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, k)
		}
		return true
	}
	if f.IsEmpty() { // there is no metadata yet: return the lowest supported level
		add(image.MetadataVersionFeature, int16(image.MinMetadataVersion))
	} else {
		resp.FinalizedFeaturesEpoch = int64(f.Changed)
		f.Each(add)
	}
	add(image.KRaftVersionFeature, s.parts.Quorum.KRaftVersion())
}
