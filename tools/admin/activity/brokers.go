package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

const forever = time.Duration(math.MaxInt64)

// topicsPerCall bounds a response, and the time for which a broker locks its table.
const topicsPerCall = 2000

var (
	errNotRecorded = errors.New("does not record uses, because it is Apache Kafka")
	errGone        = errors.New("is down or was removed")
	errSilent      = errors.New("does not answer")
)

// answer is what one broker knows, or the reason why it has not said so.
type answer struct {
	broker ids.NodeID
	extensions.LastUses
	byID  map[ids.TopicID]*extensions.TopicUses
	roles map[ids.TopicID][]extensions.TopicRole
	err   error
}

// answers has an entry for each broker that is not fenced, sorted by id.
type answers []answer

// askBrokers asks all brokers, because one may have had a replica earlier.
func askBrokers(ctx context.Context, cl *kgo.Client, wanted []ids.TopicID) answers {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cluster, _ := admin.Brokers(limited, cl) // without an answer, each replica counts as down
	all := make(answers, len(cluster.Brokers))
	parallel.For(len(all), len(all), func(i int) {
		a := &all[i]
		a.broker = ids.NodeID(cluster.Brokers[i].NodeID)
		a.byID = map[ids.TopicID]*extensions.TopicUses{}
		a.roles = map[ids.TopicID][]extensions.TopicRole{}
		for part := range slices.Chunk(wanted, topicsPerCall) {
			if a.err = a.ask(ctx, cl, part); a.err != nil {
				return
			}
		}
	})
	return all
}

func (a *answer) ask(ctx context.Context, cl *kgo.Client, wanted []ids.TopicID) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	broker := cl.Broker(int(a.broker))
	uses, answered, err := extensions.GetLastUses.Send(ctx, broker.Request, wanted)
	var roles []extensions.TopicRole
	if answered && err == nil {
		roles, answered, err = extensions.GetTopicRoles.Send(ctx, broker.Request, wanted)
	}
	switch {
	case err != nil && !admin.LacksRequest(ctx, broker, extensions.GetLastUses.Carrier):
		return errSilent
	case !answered:
		return errNotRecorded
	}
	a.LastUses = uses
	for _, role := range roles {
		a.roles[role.ID] = append(a.roles[role.ID], role)
	}
	for i := range uses.Topics {
		a.byID[uses.Topics[i].ID] = &uses.Topics[i]
	}
	return nil
}

func (all answers) of(broker ids.NodeID) answer {
	if i := slices.IndexFunc(all, func(a answer) bool { return a.broker == broker }); i >= 0 {
		return all[i]
	}
	return answer{broker: broker, err: errGone}
}

// merge returns the activity of a topic, without its groups.
func (all answers) merge(id ids.TopicID, t topic.Topic) Activity {
	out := Activity{Groups: []Group{}, Clients: []Client{}, quiet: forever, observed: all.observationOf(id, t)}
	type name struct{ user, clientID string }
	var merged []extensions.ClientUse
	var roles []extensions.TopicRole
	places := map[name]int{}
	for _, a := range all {
		roles = append(roles, a.roles[id]...)
		if at := time.UnixMilli(a.Time); a.Time != 0 && at.After(out.now) {
			out.now = at
		}
		uses := a.byID[id]
		if uses == nil {
			continue
		}
		if uses.QuietMs != extensions.Never {
			out.quiet = min(out.quiet, ms(uses.QuietMs))
		}
		out.HiddenClients = max(out.HiddenClients, uses.Hidden)
		for _, use := range uses.Clients {
			if i, exists := places[name{use.User, use.ClientID}]; exists {
				merged[i].Add(use)
				continue
			}
			places[name{use.User, use.ClientID}] = len(merged)
			merged = append(merged, use)
		}
	}
	slices.SortFunc(merged, func(a, b extensions.ClientUse) int {
		return cmp.Or(cmp.Compare(b.Last(), a.Last()), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
	})
	for _, use := range merged {
		out.Clients = append(out.Clients, Client{use.User, use.ClientID, timeOf(use.Written), timeOf(use.Read)})
	}
	out.Roles, out.roles = describeRoles(roles), roles
	if t.Topic == admin.MirrorAccessTopic {
		out.Roles = append(out.Roles, "A mirror needs it to revoke the users and ACLs that it has created.")
	}
	out.ObservedSeconds = int64(out.observed.length / time.Second)
	if o := out.observed; o.failure != nil {
		out.Unknown = append(out.Unknown, fmt.Sprintf("Clients may be missing: %v.", o.failure))
	} else if o.hasGap && o.length < lately {
		out.Unknown = append(out.Unknown, fmt.Sprintf(
			"Clients may be missing: a crash, an upgrade, a new disk or a reassignment limits the brokers' record to %s.", Rounded(o.length)))
	}
	return out
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func timeOf(unixMs int64) *time.Time {
	if unixMs == 0 {
		return nil
	}
	return new(time.UnixMilli(unixMs).UTC())
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
