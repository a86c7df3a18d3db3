package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/internal/distinct"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// missingInternalTopics is the status of a streams group whose internal topics do not exist yet.
const missingInternalTopics = 3

// Limits for the texts in a response. The Java client cannot read a string of more than 32,767 bytes.
const (
	maxListedTopics   = 50
	maxListedFailures = 3 // as in Kafka
)

// StreamsGroupHeartbeat, versions 0 and 1: with this request, members join a streams group, report their
// tasks and leave the group (KIP-1071).
// If the topology has internal topics that do not exist, the broker creates them as the client. After a
// join, the broker also raises the retention of changelogs that keep records for less time than the topology needs.
//
// v1: the acceptable recovery lag has 64 bits; the coordinator may ask for a description of the topology.
func newStreamsGroupHeartbeat(g Groups, cluster *Cluster, config *liveconfig.Config, creator *forward.InternalTopics, authorizer *Authorizer) Handle {
	return Typed(func(c *conn.Call, r *kmsg.StreamsGroupHeartbeatRequest) {
		client := authorizer.of(c)
		if refusal := checkStreamsHeartbeat(r, g.ServesStreams(), &client); refusal != nil {
			c.Reply(refusal)
			return
		}
		origin := forward.OriginOf(c)
		extensions := changelogExtensions(r.Topology, cluster, config)
		g.StreamsGroupHeartbeat(caller(c), r, func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.CreateTopicsRequestTopic) {
			countJoin(c, r.Group, r.MemberEpoch == 0, resp.ErrorCode)
			pauseRetry(c, resp.ErrorCode)
			if len(extensions) > 0 && resp.ErrorCode == 0 {
				creator.Extend(r.Group, extensions, origin)
			}
			if len(missing) == 0 {
				c.Reply(resp)
				return
			}
			go func() { // the coordinator must not wait for the checks of many topics, or for the audit log
				if denied := client.deniedCreations(missing); len(denied) > 0 {
					explainMissingTopics(resp, "Unauthorized to CREATE on topics "+listTopics(denied, ", ")+".")
				} else if failures := creator.Create(missing, origin); len(failures) > 0 {
					explainMissingTopics(resp, "Creation failed: "+listFailures(failures)+".")
				}
				c.Reply(resp)
			}()
		})
	})
}

// changelogExtensions returns the changes that the existing changelogs of a topology need. Only a join has a topology.
func changelogExtensions(topology *kmsg.StreamsGroupHeartbeatRequestTopology, cluster *Cluster, config *liveconfig.Config) (extensions []forward.Extension) {
	if topology == nil {
		return nil
	}
	img, defaults := cluster.Image(), configs.ResolveDefaults(configs.Topic, config.Now())
	for _, s := range topology.Subtopologies {
		for _, changelog := range s.StateChangelogTopics {
			if img.Topics.ByName(changelog.Topic) == nil {
				continue
			}
			if e, isNeeded := forward.ExtensionOf(changelog, defaults.Overlay(img.Configs.Topic(changelog.Topic))); isNeeded {
				extensions = append(extensions, e)
			}
		}
	}
	return extensions
}

// checkStreamsHeartbeat returns the response to a heartbeat that must not reach the coordinator, or nil.
// The checks have Kafka's order.
func checkStreamsHeartbeat(r *kmsg.StreamsGroupHeartbeatRequest, served bool, client *access) kmsg.Response {
	switch {
	case !served:
		return refused(r, kerr.UnsupportedVersion)
	case !client.group(opRead, r.Group):
		return refused(r, kerr.GroupAuthorizationFailed)
	case r.Topology == nil:
		return nil
	}
	var topics []string
	for _, s := range r.Topology.Subtopologies {
		topics = appendTopics(topics, s.SourceTopics, s.RepartitionSinkTopics, s.RepartitionSourceTopics, s.StateChangelogTopics)
	}
	topics = distinct.Values(topics)
	if reason := checkTopologyNames(topics); reason != "" {
		resp := refused(r, kerr.StreamsInvalidTopology).(*kmsg.StreamsGroupHeartbeatResponse)
		resp.ErrorMessage = &reason
		return resp
	}
	if !client.describesAll(topics) {
		return refused(r, kerr.TopicAuthorizationFailed)
	}
	return nil
}

// appendTopics appends the names of all topics of a subtopology to a list.
func appendTopics(list, sources, sinks []string, repartitions, changelogs []kmsg.TopicInfo) []string {
	list = append(append(list, sources...), sinks...)
	for _, internal := range [][]kmsg.TopicInfo{repartitions, changelogs} {
		for i := range internal {
			list = append(list, internal[i].Topic)
		}
	}
	return list
}

// checkTopologyNames returns the reason why a topology cannot have these topics, or "".
func checkTopologyNames(topics []string) string {
	var reserved, invalid []string
	for _, name := range topics {
		if name == ids.OffsetsTopic || name == ids.TransactionsTopic || name == ids.ShareStateTopic {
			reserved = append(reserved, name)
		} else if configs.CheckTopicName(name) != nil {
			invalid = append(invalid, name)
		}
	}
	switch {
	case len(reserved) > 0:
		return "Use of Kafka internal topics " + listTopics(reserved, ",") + " in a Kafka Streams topology is prohibited."
	case len(invalid) > 0:
		return "Topic names " + listTopics(invalid, ",") + " are not valid topic names."
	}
	return ""
}

// explainMissingTopics appends a sentence to the status about missing internal topics.
func explainMissingTopics(resp *kmsg.StreamsGroupHeartbeatResponse, sentence string) {
	resp.Status = slices.Clone(resp.Status) // the responses to several members may share the list
	for i := range resp.Status {
		if s := &resp.Status[i]; s.StatusCode == missingInternalTopics {
			s.StatusDetail += "; " + sentence
		}
	}
}

func listTopics(names []string, separator string) string {
	return listFirst(names, maxListedTopics, separator, func(name string) string {
		return strings.ToValidUTF8(name[:min(len(name), configs.MaxTopicName+1)], "?")
	})
}

func listFailures(failures []forward.Failure) string {
	return listFirst(failures, maxListedFailures, ", ", func(f forward.Failure) string { return f.Topic + " (" + f.Reason + ")" })
}

// listFirst joins the texts of the first n elements, and says how many others there are.
func listFirst[T any](list []T, n int, separator string, text func(T) string) string {
	texts := make([]string, min(len(list), n))
	for i := range texts {
		texts[i] = text(list[i])
	}
	if len(list) > n {
		return fmt.Sprintf("%s and %d more", strings.Join(texts, separator), len(list)-n)
	}
	return strings.Join(texts, separator)
}
