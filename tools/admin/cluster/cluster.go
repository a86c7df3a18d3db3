// Package cluster shows brokers and features, changes features, removes nodes, lists running moves, and waits until the
// next node may stop.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"
	"strings"
)

// Broker is a broker as gregor cluster shows it. Its JSON names must not change, because scripts use them.
type Broker struct {
	Cluster  string `json:"cluster"`
	ID       int32  `json:"id"`
	Host     string `json:"host"` // advertised by the broker
	Port     int32  `json:"port"`
	Rack     string `json:"rack"`
	Fenced   bool   `json:"fenced"`
	Release  string `json:"release"`  // Kafka release, by the newest metadata version that it supports; empty if the broker does not answer
	Leads    int    `json:"leads"`    // number of partitions that the broker leads
	Replicas int    `json:"replicas"` // number of partitions with a replica on the broker
	// Cordon says which log directories get no new replicas: none, some or all. It is empty if the broker does not reveal that.
	Cordon string `json:"cordon"`
}

// Brokers returns all brokers, also fenced ones. They are returned with the errors of single brokers and topics.
func Brokers(ctx context.Context, cl *kgo.Client) ([]Broker, error) {
	s, err := moves.Open(ctx, cl)
	if err != nil {
		return nil, err
	}
	resp, err := admin.DescribeCluster(ctx, cl, admin.AllBrokers)
	if err != nil {
		return nil, err
	}
	state, err := moves.ReadTopics(ctx, cl, nil)
	if err != nil {
		return nil, err
	}
	leads, replicas := map[int32]int{}, map[int32]int{}
	for _, p := range state.Partitions {
		leads[p.Leader]++
		for _, r := range p.Replicas {
			replicas[r]++
		}
	}
	releases, err := moves.EachBroker(s, state.Live, func(_ int32, broker kmsg.Requestor) (string, error) {
		features, err := Features(ctx, broker)
		return releaseOf(features), err
	})
	var out []Broker
	for _, b := range resp.Brokers {
		n := Broker{Cluster: resp.ClusterID, ID: b.NodeID, Host: b.Host, Port: b.Port, Fenced: b.IsFenced, Release: releases[b.NodeID], Leads: leads[b.NodeID], Replicas: replicas[b.NodeID]}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return out, errors.Join(state.Err(), err)
}

// BrokersWithCordons is Brokers with the field Cordon, which costs two more requests per broker.
func BrokersWithCordons(ctx context.Context, cl *kgo.Client) ([]Broker, error) {
	list, err := Brokers(ctx, cl)
	parallel.For(len(list), len(list), func(i int) {
		if hasResponded := list[i].Release != ""; hasResponded {
			list[i].Cordon = cordonOf(ctx, cl.Broker(int(list[i].ID)))
		}
	})
	return list, err
}

// cordonOf returns "" after an error, because scripts also list the brokers of a sick cluster.
// It checks the permission first, because each denied request is a line in the audit log.
func cordonOf(ctx context.Context, broker kmsg.Requestor) string {
	allowed, err := admin.ClusterOperations(ctx, broker)
	if err != nil || allowed&(1<<kmsg.ACLOperationDescribe) == 0 {
		return ""
	}
	resp, err := admin.DescribeLogDirs(ctx, broker, admin.NoPartitions)
	if err != nil {
		return ""
	}
	switch dirs, err := balance.ReadLogDirs(resp); {
	case err != nil:
		return ""
	case len(dirs.Cordoned()) == 0:
		return "none"
	case dirs.AllCordoned():
		return "all"
	}
	return "some"
}

// IsCordoned reports whether the broker is known to have a cordoned log directory.
func (b Broker) IsCordoned() bool { return b.Cordon != "" && b.Cordon != "none" }

// releaseOf returns the Kafka release of a broker's newest metadata version, such as "v4.4". The request versions would
// give a wrong guess for a broker that lacks some requests.
func releaseOf(features []Feature) string {
	i := slices.IndexFunc(features, func(f Feature) bool { return f.Feature == "metadata.version" })
	if i < 0 || image.MetadataVersion(features[i].Max) < image.MinMetadataVersion {
		return "unknown"
	}
	newest := image.MetadataVersion(features[i].Max)
	release, _, _ := strings.Cut(min(newest, image.LatestMetadataVersion).String(), "-")
	if !newest.Known() {
		return "at least v" + release
	}
	return "v" + release
}

// Feature is a feature of the cluster. Its JSON names must not change, because scripts use them.
type Feature struct {
	Feature string `json:"feature"`
	Level   int16  `json:"level"`
	Min     int16  `json:"min"` // lowest level that the broker supports
	Max     int16  `json:"max"`
	Epoch   int64  `json:"epoch"` // epoch of the feature levels; the same for all features
}

// Features returns the features that the broker supports, with their current levels in the cluster.
func Features(ctx context.Context, cl kmsg.Requestor) ([]Feature, error) {
	resp, err := admin.Versions(ctx, cl)
	if err == nil {
		err = admin.NewError(resp.ErrorCode, nil)
	}
	if err != nil {
		return nil, err
	}
	var out []Feature
	for _, s := range resp.SupportedFeatures {
		f := Feature{Feature: s.Name, Min: s.MinVersion, Max: s.MaxVersion, Epoch: resp.FinalizedFeaturesEpoch}
		for _, l := range resp.FinalizedFeatures {
			if l.Name == s.Name {
				f.Level = l.MaxVersionLevel
			}
		}
		out = append(out, f)
	}
	slices.SortFunc(out, func(a, b Feature) int { return cmp.Compare(a.Feature, b.Feature) })
	return out, nil
}

// UpdateType says in which direction a feature may change.
type UpdateType int8

// The values of UpgradeType in UpdateFeatures.
const (
	Upgrade UpdateType = iota + 1
	SafeDowngrade
	UnsafeDowngrade
)

// UpdateFeatures changes the levels of features. With dryRun, it only checks whether the change is
// possible.
func UpdateFeatures(ctx context.Context, cl kmsg.Requestor, levels map[string]int16, how UpdateType, dryRun bool) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly, req.TimeoutMillis = dryRun, 30_000
	for name, level := range levels {
		req.FeatureUpdates = append(req.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: level, UpgradeType: int8(how)})
	}
	slices.SortFunc(req.FeatureUpdates, func(a, b kmsg.UpdateFeaturesRequestFeatureUpdate) int { return cmp.Compare(a.Feature, b.Feature) })
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, r := range resp.Results { // empty since Kafka 4.0, which returns one error for the whole request
		if err := admin.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// Unregister removes a broker that was shut down permanently.
func Unregister(ctx context.Context, cl kmsg.Requestor, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// UnregisterController removes the registration of a controller that was shut down permanently. It needs
// metadata version 4.4-IV2.
func UnregisterController(ctx context.Context, cl kmsg.Requestor, id int32) error {
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = id
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// FeatureChange is what gregor cluster set-feature prints. Its JSON names must not change, because scripts use them.
type FeatureChange struct {
	Feature string `json:"feature"`
	Level   int16  `json:"level"`
	Result  string `json:"result"`
}
