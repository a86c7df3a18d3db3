package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
)

// configs returns the values of some keys, by resource, for a check. Resources with errors are left out.
func (r *Report) configs(ctx context.Context, v *visit, check string, kind kmsg.ConfigResourceType, names []string, keys ...string) map[string]map[string]string {
	resources, err := r.askConfigs(ctx, v, check, kind, names, keys...)
	if !r.answered(check, err) {
		return nil
	}
	out := map[string]map[string]string{}
	for _, resource := range resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); errors.Is(err, kerr.UnknownTopicOrPartition) || !r.answered(check, err) {
			continue
		}
		out[resource.ResourceName] = config.Values(&resource)
	}
	return out
}

// askConfigs is config.Ask for the resources whose configuration the user may describe. It records the others.
func (r *Report) askConfigs(ctx context.Context, v *visit, check string, kind kmsg.ConfigResourceType, names []string, keys ...string) ([]kmsg.DescribeConfigsResponseResource, error) {
	readable, err := v.withReadableConfigs(ctx, kind, names)
	if err != nil {
		return nil, err
	}
	if len(readable) < len(names) {
		r.Forbidden = append(r.Forbidden, check)
	}
	return config.Ask(ctx, v, kind, readable, keys...)
}

// brokerConfigs returns the values of some keys on the visited broker.
func (r *Report) brokerConfigs(ctx context.Context, v *visit, check string, keys ...string) map[string]string {
	name := strconv.Itoa(int(v.broker))
	return r.configs(ctx, v, check, kmsg.ConfigResourceTypeBroker, []string{name}, keys...)[name]
}

// offsetsTopic is a check that reports that there are too few brokers to create the topic of the group coordinators.
func (e *examination) offsetsTopic(ctx context.Context) {
	v, key := e.running[0], prop.OffsetsTopicReplicationFactor.Name()
	if slices.ContainsFunc(v.metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == ids.OffsetsTopic }) {
		return
	}
	usable := max(len(v.metadata.Brokers), len(e.members)) // fenced brokers get replicas too
	for _, b := range e.running {
		if b.cordoned {
			usable--
		}
	}
	needed, _ := strconv.Atoi(e.brokerConfigs(ctx, v, ids.OffsetsTopic, key)[key])
	if needed <= usable {
		return
	}
	// The list of all topics lacks those that the client may not describe. A request by name shows the difference.
	resp, err := admin.Metadata(ctx, v, []string{ids.OffsetsTopic})
	if err == nil && len(resp.Topics) == 1 {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		e.answered(ids.OffsetsTopic, err)
		return
	}
	e.add(NoOffsetsTopic, "groups", fmt.Sprintf("%s cannot be created, so consumers in groups wait without an error: %s is %d, but only %s can take replicas",
		ids.OffsetsTopic, key, needed, human.Count(usable, "broker", "brokers")), "Start or uncordon more brokers, or lower that key and restart")
}
