package lastuse

import (
	"slices"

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

// addClient returns at most `limit` entries, including that for the others.
func addClient(list []extensions.ClientUse, use extensions.ClientUse, limit int) []extensions.ClientUse {
	list = put(list, use)
	for len(list) > limit {
		i := leastTelling(list)
		dropped := list[i]
		list = put(slices.Delete(list, i, i+1), asOther(dropped))
	}
	return list
}

func put(list []extensions.ClientUse, use extensions.ClientUse) []extensions.ClientUse {
	for i := range list {
		if list[i].User == use.User && list[i].ClientID == use.ClientID {
			list[i].Add(use)
			return list
		}
	}
	return append(list, use)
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
func leastTelling(list []extensions.ClientUse) int {
	type family struct{ user, clientID string }
	families := make([]family, len(list))
	ofFamily, ofUser := map[family]int{}, map[string]int{}
	for i, use := range list {
		families[i] = family{use.User, fair.Family(use.ClientID)}
		ofFamily[families[i]]++
		ofUser[use.User]++
	}
	worst, worstRank := -1, []int64(nil)
	for i, use := range list {
		rank := []int64{int64(ofUser[use.User]), int64(ofFamily[families[i]]), -use.Last()}
		if !isOther(use) && slices.Compare(rank, worstRank) > 0 {
			worst, worstRank = i, rank
		}
	}
	return worst
}

// HideOthers leaves only the names of one user's clients.
func HideOthers(t *extensions.TopicUses, user string) {
	var shown []extensions.ClientUse
	for _, use := range t.Clients {
		if use.User != user && !isOther(use) {
			use = asOther(use)
			t.Hidden++
		}
		shown = put(shown, use)
	}
	t.Clients = shown
}
