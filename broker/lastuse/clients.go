package lastuse

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// The topics of a broker share maxClients entries equally, within the limits for one topic.
const (
	maxClients         = 50_000
	minClientsPerTopic = 4
	maxClientsPerTopic = 64
)

func clientsPerTopic(topics int) int {
	return min(max(maxClients/topics, minClientsPerTopic), maxClientsPerTopic)
}

// client is an entry of a topic. Its further fields make it cheap to choose the entry that must go, because the
// publisher of the metadata waits while thousands of uses are recorded.
type client struct {
	extensions.ClientUse
	family           string
	ofUser, ofFamily int // the numbers of the other entries with this user, and with this family too
}

// clients are the entries of one topic.
type clients []client

// add leaves at most `limit` entries, including that for the others.
func (l *clients) add(use extensions.ClientUse, limit int) {
	l.put(use)
	for len(*l) > limit {
		i := l.leastTelling()
		dropped := (*l)[i]
		*l = slices.Delete(*l, i, i+1)
		l.count(&dropped, -1)
		l.put(asOther(dropped.ClientUse))
	}
}

func (l *clients) put(use extensions.ClientUse) {
	for i := range *l {
		if c := &(*l)[i]; c.ClientID == use.ClientID && c.User == use.User {
			c.Add(use)
			return
		}
	}
	added := client{ClientUse: use, family: fair.Family(use.ClientID)}
	l.count(&added, 1)
	*l = append(*l, added)
}

// count updates the numbers for an entry that is about to join the list, or has left it.
func (l clients) count(moved *client, change int) {
	for i := range l {
		if c := &l[i]; c.User == moved.User {
			c.ofUser += change
			moved.ofUser += change
			if c.family == moved.family {
				c.ofFamily += change
				moved.ofFamily += change
			}
		}
	}
}

// recounted restores the fields that a snapshot's file lacks.
func (l clients) recounted() (out clients) {
	for _, c := range l {
		out.put(c.ClientUse)
	}
	return out
}

func (l clients) uses() (out []extensions.ClientUse) {
	for _, c := range l {
		out = append(out, c.ClientUse)
	}
	return out
}

func isOther(use extensions.ClientUse) bool {
	return use.User == usage.Other && use.ClientID == usage.Other
}

func asOther(use extensions.ClientUse) extensions.ClientUse {
	use.User, use.ClientID = usage.Other, usage.Other
	return use
}

// leastTelling returns the oldest entry of the user with the most entries, among its most similar client ids. An
// application that invents an id for each start thus replaces its own entries, and not that of a monthly job.
func (l clients) leastTelling() int {
	worst := -1
	for i := range l {
		if !isOther(l[i].ClientUse) && (worst < 0 || l[i].tellsLessThan(&l[worst])) {
			worst = i
		}
	}
	return worst
}

func (c *client) tellsLessThan(other *client) bool {
	return cmp.Or(c.ofUser-other.ofUser, c.ofFamily-other.ofFamily, cmp.Compare(other.Last(), c.Last())) > 0
}

// HideOthers leaves only the names of one user's clients. A shortened name may be that of other users too.
func HideOthers(t *extensions.TopicUses, user string) {
	isShortened := strings.HasSuffix(user, usage.Several)
	var shown clients
	for _, use := range t.Clients {
		if (use.User != user || isShortened) && !isOther(use) {
			use = asOther(use)
			t.Hidden++
		}
		shown.put(use)
	}
	t.Clients = shown.uses()
}
