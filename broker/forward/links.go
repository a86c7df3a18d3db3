package forward

import "github.com/gregorbroker/gregor/protocol/ids"

// Links are the connections of one node to the active controller. A controller answers the requests of a connection
// in order, and a quota may pause a connection. So the heartbeats of the broker share no
// connection with requests of clients.
type Links struct {
	Reports  *Client // heartbeats, ISR changes and other requests of this node
	Requests *Client // forwarded requests of clients
	// Elections has the forwarded requests that may wait seconds for a leadership transfer.
	Elections *Client
	Topics    *Client // topics that are created automatically
	Probes    *Client // checks of readiness, which give up soon
}

// NewLinks returns Links that connect when they are first used.
func NewLinks(o Options) Links { return Links{New(o), New(o), New(o), New(o), New(o)} }

func (l Links) all() []*Client {
	return []*Client{l.Reports, l.Requests, l.Elections, l.Topics, l.Probes}
}

// SetLeader sets the leader of the metadata quorum.
func (l Links) SetLeader(leader ids.LeaderAndEpoch) {
	for _, c := range l.all() {
		c.SetLeader(leader)
	}
}

// Close closes the connections.
func (l Links) Close() {
	for _, c := range l.all() {
		c.Close()
	}
}
