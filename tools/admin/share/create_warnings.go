package share

import (
	"cmp"
	"context"
	"fmt"
	"github.com/twmb/franz-go/pkg/kgo"
	"strconv"
	"strings"
)

// queueSettings are the settings that are set for a group.
type queueSettings map[string]string

func (s queueSettings) of(flag string) string { return strings.TrimSpace(s[SettingFlags[flag]]) }

func (s queueSettings) isOn(flag string) bool { return strings.EqualFold(s.of(flag), "true") }

// findWarnings returns the ways in which a queue can lose jobs or get wrong ones, although its settings are valid.
func (c *Creation) findWarnings(ctx context.Context, cl *kgo.Client, g *Group, s queueSettings) (warnings []string) {
	_, hasChosenLetters := s[LetterTopicKey]
	if shortfall := c.support.Shortfall(); shortfall != "" {
		warnings = append(warnings, shortfall)
	} else if !hasChosenLetters && !s.isOn("block-key") {
		limit := cmp.Or(s.of("delivery-limit"), "5 (the brokers' default)")
		warnings = append(warnings, "a job is dropped if it is rejected, or its failed deliveries reach "+limit+"; --add-defaults keeps it")
	}
	if s.of("order") == "" {
		warnings = append(warnings, "the cluster refuses gregor.share.order, so a worker may get more than max.poll.records; "+
			"repeat this command, with AlterConfigs on the group, when all nodes run this gregor")
	}
	if s.of("isolation") == "" {
		warnings = append(warnings, "the group also gets the records of aborted transactions; --isolation read_committed leaves them out")
	}
	for _, name := range c.Topics {
		warnings = append(warnings, s.jobWarnings(ctx, cl, name, g.name)...)
	}
	if name := s[LetterTopicKey]; name != "" {
		// The command has read these settings before, unless it is a dry run that would create the topic.
		if l, _ := limitsOf(ctx, cl, name, ""); l.retention > 0 {
			warnings = append(warnings, l.warning(name, "dead letters"))
		}
	}
	return warnings
}

// jobWarnings returns the ways in which a topic deletes unfinished jobs.
func (s queueSettings) jobWarnings(ctx context.Context, cl *kgo.Client, name, queue string) (warnings []string) {
	l, err := limitsOf(ctx, cl, name, queue)
	if err != nil {
		return []string{fmt.Sprintf("not checked whether %s keeps its jobs until they are finished: %v", name, err)}
	}
	delayMs, _ := strconv.ParseInt(s.of("delay"), 10, 64) // it is 0 if it is not set
	if l.isCompacted && (delayMs > 0 || s.isOn("scheduled")) {
		warnings = append(warnings, name+" is compacted, so a waiting job is deleted when its key gets a later record")
	}
	switch {
	case l.retention == 0:
	case delayMs >= l.retention.Milliseconds():
		warnings = append(warnings, fmt.Sprintf("%s deletes its jobs after %v, before they are due, %s", name, l.retention, l.cause))
	case s.isOn("scheduled"):
		warnings = append(warnings, fmt.Sprintf("%s deletes a job that is scheduled more than %v ahead, %s", name, l.retention, l.cause))
	default:
		warnings = append(warnings, l.warning(name, "unfinished jobs"))
	}
	return warnings
}
