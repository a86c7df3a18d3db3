package extensions

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

var (
	serviceTag  = Tag[serviceUnion]{number: 1_000_085}
	servicesTag = Tag[Services]{number: serviceTag.number}
)

// serviceUnion is the union of the calls in DescribeCluster. Without a field, it means FindRegistry.
type serviceUnion struct {
	ListenerRequest
	Registry bool           `json:"registry,omitempty"`
	Check    bool           `json:"check,omitempty"`
	Report   *ReportRequest `json:"report,omitempty"`
	Status   *StatusRequest `json:"status,omitempty"`
	Peer     bool           `json:"peer,omitempty"`
	Usage    *UsageRequest  `json:"usage,omitempty"`
}

func (u serviceUnion) field() string {
	switch {
	case u.Status != nil:
		return "status"
	case u.Report != nil:
		return "report"
	case u.Peer:
		return "peer"
	case u.Listener != "":
		return "listener"
	case u.Registry:
		return "registry"
	case u.Check:
		return "check"
	case u.Usage != nil:
		return "usage"
	}
	return ""
}

var (
	findRegistryLayout     = fixedService(1_000_201, serviceUnion{})
	switchToRegistryLayout = fixedService(1_000_202, serviceUnion{Registry: true})
	checkRegistryLayout    = fixedService(1_000_203, serviceUnion{Check: true})
	checkPeerLayout        = fixedService(1_000_204, serviceUnion{Peer: true})

	switchToListenerLayout = inField(1_000_205, allServices(), "listener",
		func(q ListenerRequest) serviceUnion { return serviceUnion{ListenerRequest: q} },
		func(u serviceUnion) ListenerRequest { return u.ListenerRequest })
	reportLayout = inField(1_000_206, allServices(), "report",
		func(q ReportRequest) serviceUnion { return serviceUnion{Report: &q} },
		func(u serviceUnion) ReportRequest { return *u.Report })
	statusLayout = inField(1_000_207, allServices(), "status",
		func(q StatusRequest) serviceUnion { return serviceUnion{Status: &q} },
		func(u serviceUnion) StatusRequest { return *u.Status })
	usageLayout = inField(1_000_208, allServices(), "usage",
		func(q UsageRequest) serviceUnion { return serviceUnion{Usage: &q} },
		func(u serviceUnion) UsageRequest { return *u.Usage })
)

// fixedService returns the layout of a call without arguments.
func fixedService(own uint32, u serviceUnion) layout[None, Services] {
	return inField(own, allServices(), u.field(), func(None) serviceUnion { return u }, func(serviceUnion) None { return None{} })
}

func allServices() layout[serviceUnion, Services] {
	l := inTags(serviceTag, servicesTag)
	l.readRequest = func(req kmsg.Request) (serviceUnion, bool, error) {
		u, ok := serviceTag.Get(requestTags(req)) // a malformed field leaves an ordinary DescribeCluster
		return u, ok, nil
	}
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

// Services is the answer to the calls of serviceUnion.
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
