package groups

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/console/web"
)

var letterTopicKey = prop.ErrorsDeadletterqueueTopicName.Name()

// deadLetters describes the dead-letter topic of a queue.
type deadLetters struct {
	topic string
	count int64  // records in the topic, also those that were sent back, and those of other queues; -1 if there is a note
	note  string // why there is no count
}

// countLetters returns an entry for each queue, with a constant number of round trips. A missing permission is no error.
func countLetters(r *web.Request, queues ...string) (map[string]deadLetters, error) {
	out, err := findLetterTopics(r, queues)
	names := []string{}
	for _, d := range out {
		if d.topic != "" {
			names = append(names, d.topic)
		}
	}
	topics, undescribed := admin.DescribeTopics(r.Context(), r.Client, names)
	var partitions []ids.TopicPartition
	for name := range topics {
		partitions = append(partitions, topics.Partitions(name)...)
	}
	logs, all := admin.Position{}.Resolve(r.Context(), r.Client, topics, partitions), []error{err, undescribed}
	for _, queue := range queues {
		d := out[queue]
		switch err := topics.Err(d.topic); {
		case d.topic == "":
		case web.IsDenied(err):
			d.note = "This requires permission to describe " + d.topic
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			d.note = "The topic " + d.topic + " does not exist"
		case err == nil:
			sum := int64(0)
			for _, tp := range topics.Partitions(d.topic) {
				sum, err = sum+logs[tp].End-logs[tp].Start, cmp.Or(err, admin.PartitionError(tp, logs[tp].Err))
			}
			if all = append(all, err); err == nil {
				d.count, d.note = sum, ""
			}
		}
		out[queue] = d
	}
	return out, web.Explained(r, "topic describe", errors.Join(all...))
}

func findLetterTopics(r *web.Request, queues []string) (map[string]deadLetters, error) {
	const deniedNote = "This requires permission to describe the queue's configuration"
	out := map[string]deadLetters{}
	for _, name := range queues {
		out[name] = deadLetters{count: -1, note: deniedNote}
	}
	queues = r.PermittedQueues(kmsg.ACLOperationDescribeConfigs, queues)
	for _, name := range queues {
		out[name] = deadLetters{count: -1, note: "A broker has not answered"}
	}
	resources, err := config.Ask(r.Context(), r.Client, kmsg.ConfigResourceTypeGroupConfig, queues, letterTopicKey)
	if err != nil {
		return out, fmt.Errorf("settings of the queues: %w", err)
	}
	for _, resource := range resources {
		d := deadLetters{count: -1, note: "The queue has no dead-letter topic"}
		if err := kerr.ErrorForCode(resource.ErrorCode); web.IsDenied(err) {
			d.note = deniedNote
		} else if err != nil {
			d.note = err.Error()
		}
		for _, c := range resource.Configs {
			if c.Name == letterTopicKey && c.Value != nil && *c.Value != "" {
				d.topic, d.note = *c.Value, out[resource.ResourceName].note
			}
		}
		out[resource.ResourceName] = d
	}
	return out, nil
}

// lettersURL returns the page with the records of a dead-letter topic, or the topic's page if records are hidden.
func lettersURL(r *web.Request, topic string) string {
	if r.Site.HideRecords {
		return web.TopicURL(topic)
	}
	return web.TopicURL(topic) + "/records"
}
