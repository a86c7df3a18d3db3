package streams

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/streams/topology"
	"github.com/twmb/franz-go/pkg/kerr"
)

// storedTopology is a topology with the indexes that the group needs. It is immutable.
type storedTopology struct {
	*topology.Topology
	topics     *modern.Set         // that must exist
	readBy     map[string]string   // the subtopology that reads a source or repartition topic
	changelogs map[string][]string // by subtopology
	bytes      int                 // about its memory
}

// noTopology is the topology of a group until the record of its topology is replayed.
var noTopology = &storedTopology{Topology: &topology.Topology{Epoch: -1}, topics: modern.NoTopics}

func (gs *Groups) indexTopology(t *topology.Topology) *storedTopology {
	out := &storedTopology{Topology: t, topics: gs.Subscriptions.SetOf(topology.Required(t)), readBy: map[string]string{}, changelogs: map[string][]string{}}
	out.bytes = sizeOfTopology(t)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		for _, name := range s.SourceTopics {
			out.readBy[name] = s.SubtopologyID
		}
		for _, info := range s.RepartitionSourceTopics {
			out.readBy[info.Name] = s.SubtopologyID
		}
		for _, info := range s.StateChangelogTopics {
			out.changelogs[s.SubtopologyID] = append(out.changelogs[s.SubtopologyID], info.Name)
		}
	}
	return out
}

// layout is a topology with the tasks that follow from the current topics.
type layout struct {
	*topology.Configured
	hash      int64           // of the topics
	validated int32           // the topology's epoch, or notValidated
	bad       *modern.Refusal // nil unless the topology is invalid
}

func (gs *Groups) layoutOf(t *storedTopology, img modern.Image) *layout {
	l := &layout{hash: gs.Subscriptions.Hash(t.topics, img), validated: notValidated}
	if l.Configured, l.bad = topology.Configure(t.Topology, img); l.bad != nil {
		l.Configured = &topology.Configured{}
	} else if l.Status == nil {
		l.validated = t.Epoch
	}
	return l
}

// currentLayout returns the layout of the group's own topology. An empty group does not keep it, because
// such a group is not told when topics change.
func (g *Group) currentLayout(img modern.Image) *layout {
	if g.layout != nil {
		return g.layout
	}
	l := g.groups.layoutOf(g.topology, img)
	if !g.IsEmpty() {
		g.layout = l
	}
	return l
}

// indexOf returns the index of a subtopology in l.Subtopologies.
func (l *layout) indexOf(id string) (int, bool) {
	return slices.BinarySearchFunc(l.Subtopologies, id, func(s topology.Subtopology, id string) int { return strings.Compare(s.ID, id) })
}

// checkTasks returns an error if a member reports a task that does not exist.
func (l *layout) checkTasks(r *reportedTasks) *modern.Refusal {
	if r == nil || l.Status != nil {
		return nil
	}
	for _, list := range r {
		for _, ids := range list {
			i, ok := l.indexOf(ids.SubtopologyID)
			if !ok {
				return modern.Refuse(kerr.InvalidRequest, "Subtopology %s does not exist in the topology.", ids.SubtopologyID)
			}
			for _, p := range ids.Partitions {
				if n := l.Subtopologies[i].Tasks; p < 0 || p >= n {
					return modern.Refuse(kerr.InvalidRequest, "Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d", p, ids.SubtopologyID, n)
				}
			}
		}
	}
	return nil
}
