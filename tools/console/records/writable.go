package records

import (
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// ownContent says what gregor or Kafka stores in the topic with this name. It is "" for the topics of applications.
func ownContent(topic string) string {
	switch {
	case topic == ids.SchemasTopic:
		return "the schemas of the registry"
	case strings.HasPrefix(topic, "__gregor_"):
		return "the state of a mirror or of another tool of gregor"
	case strings.HasSuffix(topic, jobformat.NotesSuffix):
		return "the list of the dead letters that were sent back"
	}
	return admin.InternalContent(topic)
}

// mayProduce is the permission for the actions that write to the topic in their address.
func mayProduce(r *web.Request, action *url.URL) bool {
	return ownContent(strings.Split(action.Path, "/")[2]) == "" && web.OnTopic(kmsg.ACLOperationWrite)(r, action)
}

// checkWritable returns an error for a topic that gregor or Kafka owns, or that is closed. It reads only the settings that
// the user may read, and leaves their errors to the dry run of the preview.
func checkWritable(r *web.Request, t kmsg.MetadataResponseTopic) error {
	r, cancel := r.WithTimeout(pageTimeouts.request)
	defer cancel()
	name, content := *t.Topic, ownContent(*t.Topic)
	if content == "" && isAuditTopic(r, t) {
		content = "the audit log"
	}
	if content != "" {
		return web.Forbidden("The topic %s contains %s, so the console does not write to it.", name, content)
	}
	if !r.May(kmsg.ACLOperationDescribeConfigs, name) {
		return nil
	}
	key := prop.GregorMirrorSource.Name()
	found, _ := config.Ask(r.Context(), r.Client, kmsg.ConfigResourceTypeTopic, []string{name}, key)
	if len(found) == 1 && config.Values(&found[0])[key] != "" {
		return web.Forbidden("The %v", admin.ClosedError{Topic: name, Source: config.Values(&found[0])[key]})
	}
	return nil
}

// isAuditTopic asks one of the topic's leaders, so that a silent broker does not delay the page of each record.
func isAuditTopic(r *web.Request, t kmsg.MetadataResponseTopic) bool {
	i := slices.IndexFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader >= 0 && !r.Health().IsSilent(p.Leader)
	})
	if i < 0 || !r.MayOnCluster(kmsg.ACLOperationDescribeConfigs) {
		return false
	}
	leader := t.Partitions[i].Leader
	configured, _ := askAuditTopic(r.Context(), r.Client.Broker(int(leader)), leader)
	return configured == *t.Topic
}
