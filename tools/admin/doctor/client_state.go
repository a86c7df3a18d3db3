package doctor

import (
	"cmp"
	"fmt"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/human"
)

// flinkFix is for the sink of Flink, which by default takes a new producer for each checkpoint.
const flinkFix = " (in Flink, use TransactionNamingStrategy.POOLING or fewer checkpoints)"

// clientTables has the words for each table that clients can grow.
var clientTables = []struct{ name, entries, fix string }{
	{fair.Producers, "states of producers",
		"Let the application keep its producers" + flinkFix + ", or let unused states expire after an hour with " +
			"'gregor config set broker producer.id.expiration.ms=3600000', if no producer retries for that long"},
	{fair.TransactionalIDs, "transactional ids",
		"Give each instance of the application a fixed transactional.id" + flinkFix + ", or lower " +
			"transactional.id.expiration.ms to the longest time for which an application may be idle or down"},
	{fair.Groups, "groups with their offsets",
		"Give the application a fixed group.id, and remove abandoned groups with 'gregor group delete' or 'gregor share delete'"},
	{fair.Members, "members of groups", "Let the application close the consumers that it no longer uses"},
}

// clientState reports each table that has reached half of its limit, with the figures of the fullest broker.
func (r nodeChecks) clientState() {
	for _, table := range clientTables {
		brokers, fullest := r.halfFull(table.name)
		if len(brokers) == 0 {
			continue
		}
		state := ClientStateGrows
		problem := fmt.Sprintf("%d %s take %d %% of their limit of %s",
			fullest.Entries, table.entries, percentOf(fullest), human.Bytes(fullest.Limit))
		if len(brokers) > 1 {
			problem += " on the fullest broker"
		}
		if fullest.Creator != nil {
			problem += fmt.Sprintf("; the largest creator is %v", fullest.Creator)
		}
		if fullest.Bytes >= fullest.Limit {
			state = ClientStateFull
		}
		if state == ClientStateFull && fullest.LastRefused != nil {
			problem += fmt.Sprintf("; the client last rejected was %v, which may not be the cause", fullest.LastRefused)
		}
		r.addAt(state, locationOf(brokers...), problem,
			table.fix+". If all are needed, add memory or raise gregor.client.state.max.bytes")
		if table.name == fair.Groups {
			r.groupCreator = fullest.Creator
		}
	}
}

// limitGroupCreator advises a quota for the application that fills the table of groups, if it commits very often.
// The rate alone is no sign of a mistake: a mirror also commits to thousands of groups, but always to the same ones.
func (r *clientChecks) limitGroupCreator() {
	creator := r.groupCreator
	if creator == nil {
		return
	}
	exactNames := func(k usage.Key) (usage.Key, bool) {
		isCreator := fair.Family(k.ClientID) == creator.Client && k.User == cmp.Or(creator.User, principal.Anonymous.Name)
		return usage.Key{User: k.User, ClientID: k.ClientID}, isCreator
	}
	offenders, _ := findOffenders(commitsToNewGroups, []suspectKey{exactNames}, r.samples)
	for _, o := range r.firstOffenders(offenders, "commit to new groups") {
		if !o.isThrottled() {
			r.note(o.where(), o.problem(), o.habit.fix+o.quotaAdvice())
		}
	}
}

// halfFull returns the brokers on which a table is at least half full. The owners may come from any of them, because a
// follower knows none.
func (r nodeChecks) halfFull(table string) (brokers []nodeReport, fullest fair.TableStats) {
	for _, n := range r.nodes {
		for _, t := range n.ClientState {
			if t.Table != table || percentOf(t) < 50 {
				continue
			}
			brokers = append(brokers, n)
			if percentOf(t) > percentOf(fullest) {
				fullest, t = t, fullest
			}
			fullest.Creator, fullest.LastRefused = cmp.Or(fullest.Creator, t.Creator), cmp.Or(fullest.LastRefused, t.LastRefused)
		}
	}
	return brokers, fullest
}

func percentOf(t fair.TableStats) int64 {
	if t.Limit <= 0 {
		return 0
	}
	return 100 * t.Bytes / t.Limit
}

// unreadReplies reports the clients whose unread replies take much memory.
func (r nodeChecks) unreadReplies() {
	var brokers groups[fair.Owner]
	for _, n := range r.nodes {
		if n.StalledReader != nil {
			brokers.add(*n.StalledReader, nameOf(n))
		}
	}
	for _, owner := range brokers.keys {
		r.add(RepliesUnread, owner.String(),
			"its unread responses use much of the response memory on "+nameList(brokers.names[owner]),
			"Find out why the application hangs or does not poll; at the limit its connections are closed")
	}
}
