package sharegroup

import (
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// The origin of a long job is the broker that has delivered it. After a restart of that broker, Java and librdkafka send their
// answer only if they still have their session with it, and know that it leads again. All brokers help with both:
//
//   - librdkafka drops the session with a broker that Metadata does not list. So the origin stays in that client's list.
//   - A client that works asks for Metadata only every 5 minutes, or when a connection ends. So the coordinator closes
//     the member's connection when the origin leads again.
//
// franz-go fetches while it works, and drops the session with the first failed request.

// recentReportMs is the time without a report after which a job has probably ended.
const recentReportMs = 20_000

// originOf returns the origin of a job whose lock a partition of this broker has, or nil.
// The caller holds the group's lock.
func (g *group) originOf(member string, job *extensions.LongJob, self ids.NodeID, inherited bool) *extensions.JobOrigin {
	if known := g.jobs[member]; known.is(job) {
		return known.Origin
	}
	x := g.sessions[member]
	if inherited || x == nil || !x.fetchesWhenFree {
		return nil
	}
	return &extensions.JobOrigin{Broker: self, Client: *x.owner}
}

// OriginsOf returns the brokers from which an application on one machine has got the long jobs that it runs.
func (s *Service) OriginsOf(client fair.Owner) map[ids.NodeID]bool {
	origins := map[ids.NodeID]bool{}
	s.eachStripe(func(st *stripe) {
		for _, g := range st.groups {
			for _, j := range g.jobs {
				if j.Origin != nil && j.Origin.Client == client && s.Clock()-j.reportedAt < recentReportMs {
					origins[j.Origin.Broker] = true
				}
			}
		}
	})
	return origins
}

// TakeRefresh reports whether a member must ask for Metadata. The result is true once for each return of its job's origin.
func (s *Service) TakeRefresh(m extensions.Member) bool {
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	g := st.groups[m.Group]
	if g == nil {
		return false
	}
	j := g.jobs[m.ID]
	if j.ReturnedIn <= j.refreshedIn {
		return false
	}
	j.refreshedIn = j.ReturnedIn
	g.jobs[m.ID] = j
	return true
}
