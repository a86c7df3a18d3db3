package extensions

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// servicesTag has the answers of all calls in this file. Each call has its own tag for the request.
var servicesTag = Tag[Services]{number: 1_000_085}

var (
	findRegistryLayout     = service(Tag[None]{number: 1_000_201})
	switchToRegistryLayout = service(Tag[None]{number: 1_000_202})
	checkRegistryLayout    = service(Tag[None]{number: 1_000_203})
	checkPeerLayout        = service(Tag[None]{number: 1_000_204})
	switchToListenerLayout = service(requiring(1_000_205, func(q ListenerRequest) bool { return q.Listener != "" }))
	reportLayout           = service(Tag[ReportRequest]{number: 1_000_206})
	statusLayout           = service(Tag[StatusRequest]{number: 1_000_207})
	usageLayout            = service(Tag[UsageRequest]{number: 1_000_208})
)

// service returns the layout of a call whose answer is Services.
func service[Q any](request Tag[Q]) layout[Q, Services] {
	l := inTags(request, servicesTag)
	l.readAnswer = func(resp kmsg.Response) (Services, bool, error) {
		answer, found, err := servicesTag.Read(responseTags(resp))
		if answer.Forbidden {
			err = kerr.ClusterAuthorizationFailed
		}
		return answer, found, err
	}
	return l
}

// ListenerRequest is the request of SwitchToListener.
type ListenerRequest struct {
	Listener string     `json:"listener,omitempty"`
	Node     ids.NodeID `json:"node,omitempty"` // the id of the receiver
}

// Services is the answer to several calls in DescribeCluster.
type Services struct {
	// Switched means that the connection has the other protocol after this response.
	Switched bool `json:"switched,omitempty"`
	// Registry is the value of gregor.registry.listener; "" if the broker serves none.
	Registry string `json:"registry,omitempty"`
	// ReadOnly means that the registry answers only GET on this connection, because its port might refuse this client.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Health is nil without the permission.
	Health *RegistryHealth `json:"health,omitempty"`
	// Peer answers CheckPeer, GetReport and GetStatus.
	Peer    *PeerCheck   `json:"peer,omitempty"`
	Reports []NodeReport `json:"reports,omitempty"`
	// Statuses answers GetStatus.
	Statuses []NodeStatus `json:"statuses,omitempty"`
	// Forbidden is the refusal of GetReport, GetStatus and GetUsage. Send returns it as CLUSTER_AUTHORIZATION_FAILED.
	Forbidden bool `json:"forbidden,omitempty"`
	// Usage has the running period, and then earlier ones. Several rows of a period may have the same key.
	Usage []UsagePeriod `json:"usage,omitempty"`
}

// RegistryHealth has the problems of a broker's copy of the schema registry.
type RegistryHealth struct {
	// Unreadable says why the broker cannot read _schemas to its end, and Unwritable why it would refuse a change.
	Unreadable string `json:"unreadable,omitempty"`
	Unwritable string `json:"unwritable,omitempty"`
	// Skipped counts the invalid records that the broker has read, and FirstSkipped is the offset of the first.
	Skipped      int        `json:"skipped,omitempty"`
	FirstSkipped ids.Offset `json:"firstSkipped,omitempty"`
	// LostID is the highest id that was given out if the topic lacks it, and otherwise 0.
	LostID int32 `json:"lostId,omitempty"`
}
