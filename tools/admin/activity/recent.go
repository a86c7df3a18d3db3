package activity

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	day = 24 * time.Hour
	// lately includes a job that runs once a month.
	lately = 35 * day
	// namedClients keeps the warning short enough to be read.
	namedClients = 5
)

// HiddenGroups is the note for a topic that has clients of other users.
const HiddenGroups = "Groups that you may not describe are left out."

// Name returns the user and the client id as one phrase.
func (c Client) Name() string {
	if c.User == usage.Other && c.ClientID == usage.Other {
		return "other clients"
	}
	return human.Text(fmt.Sprintf("user %s with client id %s", human.OrDash(c.User), human.OrDash(c.ClientID)))
}

// Age returns the time since a write or a read, on the brokers' clocks. It is very long for nil.
func (a *Activity) Age(at *time.Time) time.Duration {
	if at == nil {
		return forever
	}
	return max(a.now.Sub(*at), 0)
}

// Recent returns the clients whose uses count, and lie within a period before now. The latest comes first.
func (a *Activity) Recent(period time.Duration) (list []Client) {
	for _, c := range a.Clients {
		if a.Age(c.LastWrite) <= period || a.Age(c.LastRead) <= period && !extensions.ReadsAnyTopic(c.ClientID) {
			list = append(list, c)
		}
	}
	return list
}

// BeforeDeletion returns sentences that name who would miss the topic, and what is not known about that.
func (a *Activity) BeforeDeletion() (lines []string) {
	lines = append(lines, a.Roles...)
	recent, hasWriter := a.Recent(lately), false
	for i, c := range recent {
		var uses []string
		if age := a.Age(c.LastWrite); age <= lately {
			uses, hasWriter = append(uses, "written "+Rounded(age)+" ago"), true
		}
		if age := a.Age(c.LastRead); age <= lately {
			uses = append(uses, "read "+Rounded(age)+" ago")
		}
		if i < namedClients {
			lines = append(lines, fmt.Sprintf("It was %s by %s.", strings.Join(uses, " and "), c.Name()))
		}
	}
	if more := len(recent) - namedClients; more > 0 {
		lines = append(lines, fmt.Sprintf("'gregor topic describe' shows %s.", human.Count(more, "more client", "more clients")))
	}
	var groups []string
	for _, g := range a.Groups {
		groups = append(groups, fmt.Sprintf("%s (%s, lag %s)", human.Text(g.Group), human.Count(g.Members, "member", "members"), human.Dash(g.Lag)))
	}
	if len(groups) > 0 {
		lines = append(lines, "Its groups are "+human.Some(groups)+".")
	}
	if a.HiddenClients > 0 {
		lines = append(lines, HiddenGroups)
	}
	if hasWriter {
		lines = append(lines, "Stop its producers first, or one may create it again with the default settings.")
	}
	return append(lines, a.Unknown...)
}

// Rounded returns a duration in one unit, rounded down, as the flags of commands accept it.
func Rounded(d time.Duration) string {
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%dd", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", d/time.Second)
}
