package share

import (
	"cmp"
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"strconv"
	"strings"
	"time"
)

// queueSettings are the settings that are set for a group.
type queueSettings map[string]string

func (s queueSettings) of(flag string) string { return strings.TrimSpace(s[SettingFlags[flag]]) }

func (s queueSettings) isOn(flag string) bool { return strings.EqualFold(s.of(flag), "true") }

// findWarnings returns the ways in which a queue can lose jobs or get wrong ones, although its settings are valid.
func (c *Creation) findWarnings(ctx context.Context, cl *kgo.Client, s queueSettings) (warnings []string) {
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
	delayMs, _ := strconv.ParseInt(s.of("delay"), 10, 64) // it is 0 if it is not set
	if delayMs == 0 && !s.isOn("scheduled") {
		return warnings
	}
	for _, name := range c.Topics {
		entries, err := config.Describe(ctx, cl, topicResource(name), true)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("not checked whether %s keeps its jobs until they are due: %v", name, err))
		}
		topic := map[string]string{}
		for _, e := range entries {
			// A retention that nobody has chosen keeps the jobs of a group with gregor's dispatch.
			keepsJobs := e.Key == prop.RetentionMs.Name() && e.Source == kmsg.ConfigSourceDefaultConfig.String()
			if e.Value != nil && !keepsJobs {
				topic[e.Key] = *e.Value
			}
		}
		policy := topic[prop.CleanupPolicy.Name()]
		if strings.Contains(policy, "compact") {
			warnings = append(warnings, name+" is compacted, so a waiting job is deleted when its key gets a later record")
		}
		retentionMs, err := strconv.ParseInt(topic[prop.RetentionMs.Name()], 10, 64)
		if err != nil || retentionMs < 0 || retentionMs > maxWarnedRetention.Milliseconds() || !strings.Contains(policy, "delete") {
			continue
		}
		retention := time.Duration(retentionMs) * time.Millisecond
		if delayMs >= retentionMs {
			warnings = append(warnings, fmt.Sprintf("%s deletes its jobs after %v, before they are due; raise its retention.ms", name, retention))
		} else if s.isOn("scheduled") {
			warnings = append(warnings, fmt.Sprintf("%s deletes a job that is scheduled more than %v ahead; raise its retention.ms for such jobs", name, retention))
		}
	}
	return warnings
}

// maxWarnedRetention is a retention that stands for no limit.
const maxWarnedRetention = 100 * 365 * 24 * time.Hour
