package api

import (
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ApiVersions, versions 0 to 5: the request keys, versions and features that this broker supports. It
// is the first request on nearly every connection.
//
// v1: throttle time. v3: flexible; features; the client's software name and version. v4: the response
// also lists features whose minimum level is 0. Older clients cannot decode such features. v5: the cluster
// and the node to which the client wants to connect.
//
// Package conn answers unsupported versions of this request, before authentication.
type apiVersions struct {
	cluster   *Cluster
	node      ids.NodeID
	telemetry *telemetry.Service
	keys      []kmsg.ApiVersionsResponseApiKey
	// withoutMetrics is the list of keys without the two requests for client metrics. The response
	// contains this list while there are no metrics subscriptions, so that clients do not send the two
	// requests.
	withoutMetrics []kmsg.ApiVersionsResponseApiKey
	supported      [2][]kmsg.ApiVersionsResponseSupportedFeature // [0]: for versions below 4, [1]: for later versions
}

func apiVersionsHandler(cluster *Cluster, node ids.NodeID, unstable bool, t *telemetry.Service) Handle {
	a := &apiVersions{cluster: cluster, node: node, telemetry: t, keys: apikey.Advertised(apikey.Broker, unstable)}
	for _, k := range a.keys {
		if key := apikey.Key(k.ApiKey); key != apikey.GetTelemetrySubscriptions && key != apikey.PushTelemetry {
			a.withoutMetrics = append(a.withoutMetrics, k)
		}
	}
	for _, f := range image.SupportedFeatures() {
		s := kmsg.NewApiVersionsResponseSupportedFeature()
		s.Name, s.MinVersion, s.MaxVersion = f.Feature, f.Min, f.Max
		a.supported[1] = append(a.supported[1], s)
		if f.Min > 0 {
			a.supported[0] = append(a.supported[0], s)
		}
	}
	return Typed(a.handle)
}

// softwareName matches the client software names and versions that KIP-511 allows.
var softwareName = lazyregexp.New(`^[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?$`)

func (a *apiVersions) handle(c *conn.Call, r *kmsg.ApiVersionsRequest) {
	resp := r.ResponseKind().(*kmsg.ApiVersionsResponse)
	if r.Version >= 3 && (!softwareName.MatchString(r.ClientSoftwareName) || !softwareName.MatchString(r.ClientSoftwareVersion)) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		c.Reply(resp)
		return
	}
	if resp.ErrorCode = apikey.CheckRecipient(r, a.cluster.ID, int32(a.node)); resp.ErrorCode != 0 {
		c.Reply(resp)
		return
	}
	resp.ApiKeys = a.withoutMetrics
	if a.telemetry.Subscribed() {
		resp.ApiKeys = a.keys
	}
	if r.Version >= 3 {
		c.Conn.SetSoftware(r.ClientSoftwareName, r.ClientSoftwareVersion)
		a.features(resp)
	}
	extensions.Announce(r, resp)
	c.Reply(resp)
}

func (a *apiVersions) features(resp *kmsg.ApiVersionsResponse) {
	resp.SupportedFeatures = a.supported[0]
	if resp.Version >= 4 {
		resp.SupportedFeatures = a.supported[1]
	}
	img := a.cluster.Image()
	resp.FinalizedFeaturesEpoch = int64(img.Provenance.Last.Offset)
	resp.FinalizedFeatures = make([]kmsg.ApiVersionsResponseFinalizedFeature, 0, len(a.supported[1]))
	add := func(name string, level int16) bool {
		if level > 0 {
			f := kmsg.NewApiVersionsResponseFinalizedFeature()
			f.Name, f.MinVersionLevel, f.MaxVersionLevel = name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, f)
		}
		return true
	}
	img.Features.Each(add)
	if a.cluster.KRaftVersion != nil {
		add(image.KRaftVersionFeature, a.cluster.KRaftVersion())
	}
}
