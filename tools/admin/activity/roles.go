package activity

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// describeRoles returns a sentence for each kind among the roles of one topic. The list may have a role several times.
func describeRoles(roles []extensions.TopicRole) (lines []string) {
	var queues []string
	for _, role := range roles {
		switch role.Kind {
		case extensions.RoleSchemas:
			lines = append(lines, "It stores the schemas of the registry.")
		case extensions.RoleAuditLog:
			lines = append(lines, "The nodes write their audit log to it.")
		case extensions.RoleClosedCopy:
			lines = append(lines, "A mirror or a restore fills it.")
		case extensions.RoleDeadLetters:
			if role.Group == "" {
				lines = append(lines, "It gets the dead letters of a queue that you may not describe.")
			} else {
				queues = append(queues, human.Text(role.Group))
			}
		case extensions.RoleHeldLetters:
			lines = append(lines, fmt.Sprintf("It keeps dead letters %s.", heldFor(role)))
		case extensions.RoleHeldJobs:
			if role.IsDormant {
				continue
			}
			if role.Group == "" {
				lines = append(lines, fmt.Sprintf("A queue that you may not describe holds its unfinished jobs %s.", heldFor(role)))
			} else {
				lines = append(lines, fmt.Sprintf("The queue %s holds its unfinished jobs %s, unless %s names it.",
					human.Text(role.Group), heldFor(role), prop.GregorRetentionHoldIgnoredQueues.Name()))
			}
		default: // of a later release
			lines = append(lines, fmt.Sprintf("The cluster needs it for %s.", human.Text(role.Kind)))
		}
	}
	if len(queues) > 0 {
		slices.Sort(queues)
		lines = append(lines, fmt.Sprintf("It gets the dead letters of %s.", human.Some(slices.Compact(queues))))
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

func heldFor(role extensions.TopicRole) string {
	if role.LimitMs < 0 || role.LimitMs > math.MaxInt64/int64(time.Millisecond) {
		return "beyond retention.ms"
	}
	return "up to an age of " + human.Duration(time.Duration(role.LimitMs)*time.Millisecond)
}

// applications has the names of the groups that may be those of Kafka Streams.
type applications map[string]bool

func applicationsAmong(listed []group.Listed) applications {
	out := applications{}
	for _, g := range listed {
		out[g.Group] = !g.IsShare()
	}
	return out
}

// rolesOf recognizes a changelog by its name, GROUP-STORE-changelog, because a classic group reports none. An
// application reads its changelog only when it has lost its local state, which may not happen for months.
func (all applications) rolesOf(topic string) []string {
	name, isChangelog := strings.CutSuffix(topic, "-changelog")
	for end := strings.LastIndexByte(name, '-'); isChangelog && end > 0; end = strings.LastIndexByte(name, '-') {
		if name = name[:end]; all[name] {
			return []string{fmt.Sprintf("It stores state of the streams application %s.", name)}
		}
	}
	return nil
}
