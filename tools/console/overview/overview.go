package overview

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/a-h/templ"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const refreshInterval = 15 * time.Second

// totals counts what the user may see. The fields topics and partitions exclude internal topics.
type totals struct {
	topics, internalTopics         int
	partitions, internalPartitions int
	underReplicated, leaderless    int
}

// internalNote returns the second line of a total, or "" if nothing is internal.
func internalNote(internal int) string {
	if internal == 0 {
		return ""
	}
	return "plus " + web.Number(internal) + " internal"
}

func totalsPart(r *web.Request) templ.Component {
	found, list, err := topic.Read(r.Context(), r.Client, nil)
	if found == nil {
		return web.Problem(r, web.Explained(r, "topic list", err))
	}
	var sum totals // the findings name the errors of single partitions
	for _, t := range list {
		if t.Internal {
			sum.internalTopics++
			sum.internalPartitions += len(t.Partitions)
		} else {
			sum.topics++
			sum.partitions += len(t.Partitions)
		}
		sum.underReplicated += t.UnderReplicated
		sum.leaderless += t.Leaderless
	}
	if !r.Health().IsWell() {
		sum.underReplicated, sum.leaderless = -1, -1
	}
	return totalsView(sum)
}

type broker struct {
	cluster.Broker
	dirs   []logdir.Dir
	report *doctor.Report // may be nil
	health *health.State
}

// readBrokers returns all brokers, with the log directories of the named ones; nil means all.
func readBrokers(r *web.Request, withDirs []int32) (out []broker, _ error) {
	var dirs []logdir.Dir
	var dirsErr error
	var asking sync.WaitGroup
	asking.Go(func() { dirs, dirsErr = parts.LogDirs(r, withDirs, nil) })
	list, err := cluster.Brokers(r.Context(), r.Client)
	asking.Wait()
	report := recentReport(r)
	for _, b := range list {
		own := slices.DeleteFunc(slices.Clone(dirs), func(d logdir.Dir) bool { return d.Broker != b.ID })
		out = append(out, broker{b, own, report, r.Health()})
	}
	return out, errors.Join(web.Explained(r, "cluster brokers", err), dirsErr)
}

func (b broker) state() (web.Tone, string) {
	switch {
	case b.Fenced:
		return web.Bad, "Down"
	case b.Release == "":
		return web.Bad, "No answer"
	case slices.ContainsFunc(b.dirs, func(d logdir.Dir) bool { return d.Err != nil }):
		return web.Bad, "Disk failed"
	case b.isCordoned():
		return web.Warning, "Cordoned"
	}
	return checkedBadge(b.report, b.health, b.ID, "Running")
}

// isCordoned reports whether all directories of the broker are known to be cordoned.
func (b broker) isCordoned() bool {
	return len(b.dirs) > 0 && !slices.ContainsFunc(b.dirs, func(d logdir.Dir) bool { return !d.Cordoned })
}

// bytes returns the size of the broker's replicas, or -1 if it is not known.
func (b broker) bytes() (n int64) {
	if len(b.dirs) == 0 {
		return -1
	}
	for _, d := range b.dirs {
		n += d.Bytes
	}
	return n
}

func brokersPart(r *web.Request) templ.Component {
	list, err := readBrokers(r, nil)
	return brokerTable(r, list, err)
}

func quorumPart(r *web.Request) templ.Component {
	if !admin.MayDescribeCluster(r.Context(), r.Client) {
		return web.Empty("This requires permission to describe the cluster")
	}
	state, err := quorum.Ask(r.Context(), r.Client)
	if err != nil {
		return web.Problem(r, web.Explained(r, "quorum", err))
	}
	return quorumTable(r, state, recentReport(r))
}

// sinceFetch returns the time since a replica's last fetch, by the leader's clock; negative if it is not known.
func sinceFetch(s *quorum.State, replica quorum.Replica) time.Duration {
	if replica.LastFetch < 0 {
		return -1
	}
	return time.Duration(quorum.LeaderClock(s.Replicas)-replica.LastFetch) * time.Millisecond
}

// lagOf returns -1 for a replica that has not fetched from the present leader.
func lagOf(replica quorum.Replica) int64 {
	if replica.End < 0 {
		return -1
	}
	return replica.Lag
}
