package node

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

func (s *services) getTopicRoles(in api.Incoming[[]ids.TopicID, []extensions.TopicRole]) {
	client := new(api.ClientOf(in.Call))
	go func() { in.Answer(s.topicRoles(client, in.Asked)) }()
}

// topicRoles needs only DESCRIBE on a topic. A client that read the settings itself would miss the roles in those
// that it may not read, and would call the topic unused.
func (s *services) topicRoles(client *authz.Client, wanted []ids.TopicID) []extensions.TopicRole {
	img := s.broker.Image()
	visible := map[string]ids.TopicID{}
	for _, id := range wanted {
		if t := img.Topics.ByID(id); t != nil && mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeTopic, t.Name) {
			visible[t.Name] = id
		}
	}
	roles := []extensions.TopicRole{}
	add := func(topic, kind, group string) {
		if id, isVisible := visible[topic]; isVisible {
			roles = append(roles, extensions.TopicRole{ID: id, Kind: kind, Group: group})
		}
	}
	add(ids.SchemasTopic, extensions.RoleSchemas, "")
	add(s.cfg.Values.String(prop.GregorAuditLogTopic), extensions.RoleAuditLog, "")
	for name, id := range visible {
		roles = append(roles, s.holdRoles(client, img, id, name)...)
		if img.Configs.Topic(name)[prop.GregorMirrorSource.Name()] != "" {
			add(name, extensions.RoleClosedCopy, "")
		}
	}
	hasHiddenQueue := map[string]bool{} // one entry stands for all, so that the client does not learn their number
	img.Configs.EachOf(image.GroupResource, func(group string, own map[string]string) {
		topic := own[prop.ErrorsDeadletterqueueTopicName.Name()]
		if topic != "" { // the notes of redrives from before they were a part of the queue's state
			add(topic+jobformat.NotesSuffix, extensions.RoleDeadLetters, "")
		}
		switch _, isVisible := visible[topic]; {
		case !isVisible:
		case mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeGroup, group):
			add(topic, extensions.RoleDeadLetters, group)
		case !hasHiddenQueue[topic]:
			hasHiddenQueue[topic] = true
			add(topic, extensions.RoleDeadLetters, "")
		}
	})
	return roles
}

// holdRoles names each queue to the topic's owner, who needs the name to end its hold.
func (s *services) holdRoles(client *authz.Client, img *image.Image, id ids.TopicID, name string) (roles []extensions.TopicRole) {
	table := s.broker.Holds()
	settings := holds.SettingsOf(configs.ResolveDefaults(configs.Topic, s.broker.Config().Now()).Overlay(img.Configs.Topic(name)))
	for _, h := range table.Holders(id, name, settings) {
		role := extensions.TopicRole{ID: id, Kind: extensions.RoleHeldLetters, LimitMs: h.LimitMs}
		if h.Queue != "" {
			role.Kind = extensions.RoleHeldJobs
			role.IsDormant = table.Starts.IsComplete() && !slices.Contains(table.Starts.Queues(id), h.Queue)
			isOwner := s.authorizer == nil || s.authorizer.Rules().Allows(client, kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeTopic, name)
			if isOwner || mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeGroup, h.Queue) {
				role.Group = h.Queue
			}
		}
		if !slices.Contains(roles, role) { // the client does not learn the number of hidden queues
			roles = append(roles, role)
		}
	}
	return roles
}

func (s *services) listHiddenQueues(in api.Incoming[[]ids.TopicID, []extensions.HiddenQueues]) {
	client := new(api.ClientOf(in.Call))
	go func() { in.Answer(s.hiddenQueues(client, in.Asked)) }()
}

// hiddenQueues lets the owner of a topic learn that a change would hurt the queue of another team, without its name.
func (s *services) hiddenQueues(client *authz.Client, wanted []ids.TopicID) []extensions.HiddenQueues {
	img, starts := s.broker.Image(), s.broker.Holds().Starts
	out := []extensions.HiddenQueues{}
	isAnswered := map[ids.TopicID]bool{}
	for _, id := range wanted {
		t := img.Topics.ByID(id)
		if isAnswered[id] || t == nil || !mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeTopic, t.Name) {
			continue
		}
		isAnswered[id] = true
		hasHidden, isOrdered := false, false
		for _, group := range starts.Queues(id) {
			if !s.showsSettings(client, group) {
				order := img.Configs.Of(image.Resource{Type: image.GroupResource, Name: group})[prop.GregorShareOrder.Name()]
				hasHidden = true
				isOrdered = isOrdered || cmp.Or(strings.TrimSpace(order), "none") != "none"
			}
		}
		if hasHidden {
			out = append(out, extensions.HiddenQueues{ID: id, IsOrdered: isOrdered})
		}
	}
	return out
}

func (s *services) showsSettings(client *authz.Client, group string) bool {
	return mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeGroup, group) &&
		(s.authorizer == nil || s.authorizer.Rules().Allows(client, kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeGroup, group))
}
