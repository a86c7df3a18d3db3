package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// queueDefaults notes each queue with gregor's dispatch whose creator has neither chosen nor declined a retry delay or
// a dead-letter topic.
func (e *examination) queueDefaults(ctx context.Context, backlogs []backlog) {
	const check = "defaults of queues"
	topicOf := map[string]string{}
	for _, b := range backlogs {
		if topicOf[b.group] == "" || b.topic < topicOf[b.group] {
			topicOf[b.group] = b.topic
		}
	}
	order := prop.GregorShareOrder.Name()
	groups, err := e.askConfigs(ctx, e.answering[0], check, kmsg.ConfigResourceTypeGroupConfig, slices.Sorted(maps.Keys(topicOf)),
		order, share.RetryDelayKey, share.LetterTopicKey)
	e.answered(check, err)
	for _, g := range groups {
		isSet := map[string]bool{}
		for _, c := range g.Configs {
			isSet[c.Name] = c.Source != kmsg.ConfigSourceDefaultConfig
		}
		e.oldLetterTopic(g.ResourceName, config.Values(&g)[share.LetterTopicKey], topicOf[g.ResourceName])
		if !e.answered(check, kerr.ErrorForCode(g.ErrorCode)) || !isSet[order] {
			continue
		}
		problem := "it has no dead-letter topic, so it drops failed jobs"
		if isSet[share.LetterTopicKey] && isSet[share.RetryDelayKey] {
			continue
		} else if isSet[share.LetterTopicKey] {
			problem = "it has no retry delay, so a short outage uses up the deliveries of its jobs"
		}
		e.note("share group "+g.ResourceName, problem, fmt.Sprintf("Give it the defaults of a new queue with 'gregor share create %s %s --add-defaults'",
			shellWordOr(g.ResourceName, "GROUP"), shellWordOr(topicOf[g.ResourceName], "TOPIC")))
	}
}

// oldLetterTopic notes a queue whose dead-letter topic lies among the names of the users, where patterns match it.
func (e *examination) oldLetterTopic(group, letters, jobs string) {
	if extensions.IsQueueLetterTopic(letters) || !share.IsOldDefaultLetterTopic(letters, group, []string{jobs}) {
		return
	}
	name := extensions.QueueLetterTopic(group)
	e.note("share group "+group, "its dead letters are in "+letters+", so a consumer whose pattern matches that name gets the failed jobs again",
		fmt.Sprintf("Run 'gregor topic rename %s %s --execute', and then 'gregor share create %s %s --dead-letter-topic %[2]s'",
			shellWordOr(letters, "TOPIC"), name, shellWordOr(group, "GROUP"), shellWordOr(jobs, "TOPIC")))
}
