package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// WithFixes returns the text of an error of a command such as "group delete". It replaces the general descriptions of
// error codes by the cause and the fix, and keeps the codes. It works on the text, because one error may join many,
// and because kgo does not export most of its errors.
func WithFixes(ctx context.Context, command string, err error) string {
	p := permissionsOf(command)
	var pairs []string
	for _, c := range []struct {
		code *kerr.Error
		text string
	}{
		{kerr.TopicAuthorizationFailed, grantFix(p.topic, "topic", "--topic TOPIC")},
		{kerr.GroupAuthorizationFailed, grantFix(p.group, "group", "--group GROUP")},
		{kerr.TransactionalIDAuthorizationFailed, grantFix(p.transactionalID, "transactional id", "--transactional-id ID")},
		{kerr.ClusterAuthorizationFailed, grantFix(p.cluster, "cluster", "--cluster")},
		{kerr.LeaderNotAvailable, "the partition has no leader; 'gregor doctor' names the brokers to start"},
		{kerr.CoordinatorNotAvailable, "its coordinator is down or does not exist yet; try again, or run 'gregor doctor'"},
	} {
		fixed := c.code.Message + ": " + c.text
		pairs = append(pairs, c.code.Error()+" Authorization failed.", fixed)        // CreateTopics adds these words
		pairs = append(pairs, c.code.Error()+" ", fixed+". ", c.code.Error(), fixed) // a broker's message may follow
	}
	return PlainWords(ctx, withListHints(strings.NewReplacer(pairs...).Replace(err.Error())))
}

// These match the lines that say only that a topic or group is unknown.
var (
	unknownTopic = lazyregexp.New(`(?m)(^|: )topic \S+: UNKNOWN_TOPIC_OR_PARTITION: This server [^.]*\.$`)
	unknownGroup = lazyregexp.New(`(?m)(^|: )group \S+: GROUP_ID_NOT_FOUND: The group id does not exist\.$`)
	unknownQueue = lazyregexp.New(`(?m)(^|: )share group \S+: GROUP_ID_NOT_FOUND: The group id does not exist\.$`)
)

// withListHints adds the command that lists the existing names to Kafka's texts for an unknown name.
func withListHints(text string) string {
	text = unknownTopic.ReplaceAllString(text, "$0 ('gregor topic list' shows the topics)")
	text = unknownGroup.ReplaceAllString(text, "$0 ('gregor group list' shows the groups)")
	return unknownQueue.ReplaceAllString(text, "$0 ('gregor share list' shows the share groups)")
}

// networkErrorEnd matches the end of a line, and captures the addresses that Options.Error may have added.
const networkErrorEnd = `( \(cluster at \S+\))?$`

// These match kgo's and Go's errors at the end of a line.
var (
	unknownBroker  = lazyregexp.New(`(?m)(^|: )unknown broker$`)
	timedOut       = lazyregexp.New(`(?m)(?:read|write) tcp \S+->(\S+): i/o timeout` + networkErrorEnd)
	connectionDied = lazyregexp.New(`the broker connection has died and the request will be retried on a new connection`)
	canceled       = lazyregexp.New(`(?m)(^|: )context canceled$`)
	noAnswer       = lazyregexp.New(`(?m)(^|: )context (?:canceled|deadline exceeded)` + networkErrorEnd)
)

// PlainWords replaces the errors of the client library in a text by the cause and the fix. ctx is the context of the
// command, which ends at a signal.
func PlainWords(ctx context.Context, text string) string {
	text = unknownBroker.ReplaceAllString(text, "${1}the broker does not exist, or is down ('gregor cluster brokers' shows them)")
	text = timedOut.ReplaceAllString(text, "the broker at $1 does not answer; run 'gregor doctor', and read the broker's log")
	text = connectionDied.ReplaceAllString(text, "the connection to a broker was lost; try again, or run 'gregor doctor'")
	if errors.Is(ctx.Err(), context.Canceled) {
		text = canceled.ReplaceAllString(text, "${1}interrupted")
	}
	return noAnswer.ReplaceAllString(text, "${1}a node did not answer in time${2}; 'gregor doctor' names it")
}
