package api

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// isAdminCommit reports whether a request sets the offsets of a group from outside the group, as an admin client does.
func isAdminCommit(c *conn.Call) bool {
	if c.Header.Key != apikey.OffsetCommit {
		return false
	}
	req, err := c.Request()
	r, ok := req.(*kmsg.OffsetCommitRequest)
	return err == nil && ok && r.Generation < 0
}

// recordCommit adds a commit for which isAdminCommit is true to the audit log, with the previous offsets of its partitions.
//
// Consumers that assign their partitions themselves send the same request every few seconds. So the commits of a
// client that commits that often are left out, unless they move an offset back. The bool is false for these.
func (s *Server) recordCommit(c *conn.Call, r *kmsg.OffsetCommitRequest, granted []authz.Grant) (bool, error) {
	all, _ := s.oldValues(c, r).(map[string]int64)
	named, old, movesBack := *r, map[string]int64{}, false
	named.Topics = slices.Clone(r.Topics)
	for i := range named.Topics {
		t := &named.Topics[i]
		if known := s.image().Topics.ByID(ids.TopicID(t.TopicID)); t.Topic == "" && known != nil {
			t.Topic = known.Name
		}
		for _, p := range t.Partitions {
			name := offsetName(r.Group, t.Topic, p.Partition)
			if before, ok := all[name]; ok {
				old[name], movesBack = before, movesBack || p.Offset < before
			}
		}
	}
	client := ClientOf(c)
	who := committer{client.Principal.String(), client.Host.String(), strings.Clone(c.Header.ClientID), strings.Clone(r.Group)}
	if s.committers.isFrequent(who, time.Now()) && !movesBack {
		s.committers.count(who)
		return false, nil
	}
	if err := s.recordRequest(c, old, &named, granted); err != nil {
		return false, err
	}
	s.committers.count(who)
	return true, nil
}

// A client commits frequently if it has sent frequentCommits in the present or the previous commitPeriod.
const (
	frequentCommits = 100 // by default a consumer commits 120 times in a period
	commitPeriod    = 10 * time.Minute
	maxCommitters   = 4 << 20 // bytes of the clients that are counted in a period; all commits of the others are recorded
)

type committer struct{ principal, host, clientID, group string }

// commitCounts counts the commits from outside a group.
type commitCounts struct {
	mu                sync.Mutex
	began             time.Time // of the present period
	present, previous map[committer]int
	bytes             int // of the keys of present
}

// isFrequent reports whether a client commits frequently.
func (n *commitCounts) isFrequent(who committer, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if age := now.Sub(n.began); age >= commitPeriod {
		n.began, n.previous, n.present, n.bytes = now, n.present, nil, 0
		if age >= 2*commitPeriod {
			n.previous = nil
		}
	}
	return max(n.present[who], n.previous[who]) >= frequentCommits
}

func (n *commitCounts) count(who committer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.present[who] == 0 {
		const overhead = 100
		size := len(who.principal) + len(who.host) + len(who.clientID) + len(who.group) + overhead
		if n.bytes+size > maxCommitters {
			return
		}
		if n.bytes += size; n.present == nil {
			n.present = map[committer]int{}
		}
	}
	n.present[who]++
}
