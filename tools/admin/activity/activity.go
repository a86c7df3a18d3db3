// Package activity answers who uses a topic: the clients that the brokers remember, and the groups. It serves topic
// describe, topic list --unused, a rename, and the warning before a deletion.
package activity

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// timeout limits each question, so that a broker that hangs does not hide the others.
const timeout = 5 * time.Second

// Activity is what is known about the users of a topic. Its JSON names must not change, because scripts use them.
type Activity struct {
	Groups  []Group  `json:"groups"`
	Clients []Client `json:"clients"` // the latest first
	// Roles has a sentence for each reason why the topic is needed even without clients.
	Roles []string `json:"roles,omitempty"`
	// HiddenClients is a lower bound for the clients whose names the user may not see. They are part of "other".
	HiddenClients int `json:"hiddenClients,omitempty"`
	// ObservedSeconds is the time before now in which Clients lacks no use.
	ObservedSeconds int64 `json:"observedSeconds"`
	// Unknown has a sentence for each part that is missing.
	Unknown []string `json:"unknown,omitempty"`

	now      time.Time     // on the brokers' clocks
	quiet    time.Duration // since the last use that counts, or forever
	observed observation
	roles    []extensions.TopicRole
}

// Client is a user with a client id. The entry "other" sums the clients that have no entry of their own.
type Client struct {
	User      string     `json:"user"`
	ClientID  string     `json:"clientId"`
	LastWrite *time.Time `json:"lastWrite"` // null if none is known
	LastRead  *time.Time `json:"lastRead"`
}

// Read returns an entry for each topic, in the same order. What it cannot learn is in the field Unknown.
func Read(ctx context.Context, cl *kgo.Client, topics []topic.Topic) []Activity {
	if len(topics) == 0 {
		return nil
	}
	var groups map[string][]Group
	var streams applications
	var groupsErr error
	var asking sync.WaitGroup
	asking.Go(func() {
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		groups, streams, groupsErr = readGroups(limited, cl, topics)
	})
	out := ReadClients(ctx, cl, topics)
	asking.Wait()
	for i := range out {
		out[i].Groups = append(out[i].Groups, groups[topics[i].Topic]...)
		out[i].Roles = append(out[i].Roles, streams.rolesOf(topics[i].Topic)...)
		if groupsErr != nil {
			out[i].Unknown = append(out[i].Unknown, fmt.Sprintf("Groups may be missing: %s.", firstLine(groupsErr)))
		}
	}
	return out
}

// ReadClients is Read without the groups.
func ReadClients(ctx context.Context, cl *kgo.Client, topics []topic.Topic) []Activity {
	wanted := make([]ids.TopicID, len(topics))
	for i, t := range topics {
		id, _ := ids.ParseUUID(t.ID) // no broker knows the id zero
		wanted[i] = ids.TopicID(id)
	}
	answers := askBrokers(ctx, cl, wanted)
	out := make([]Activity, len(topics))
	for i, t := range topics {
		out[i] = answers.merge(wanted[i], t)
	}
	return out
}

// Incomplete returns an error if a broker of the topic has not reported its clients.
func (a *Activity) Incomplete() error { return a.observed.failure }

// Quiet returns the time since the last use that counts. It is very long if none is known.
func (a *Activity) Quiet() time.Duration { return a.quiet }

// IsAuditLog reports whether the nodes write their audit log to the topic.
func (a *Activity) IsAuditLog() bool {
	return slices.ContainsFunc(a.roles, func(r extensions.TopicRole) bool { return r.Kind == extensions.RoleAuditLog })
}
