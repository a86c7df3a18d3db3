package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

var (
	// ServiceTag of DescribeCluster asks a broker about its schema registry, or to switch the connection to another server of its node.
	// It also asks any node for its report.
	ServiceTag = Tag[ServiceRequest]{number: 1_000_085}
	// ServicesTag is the only content of the response.
	ServicesTag = Tag[Services]{number: ServiceTag.number}
)

// ServiceRequest asks for at most one thing. The zero value only asks whether the broker has a registry.
type ServiceRequest struct {
	// Listener makes the connection a new one of that listener, on which a client begins with TLS and its own login.
	// It needs CLUSTER_ACTION, the inter-broker listener, and the broker's id in Node.
	Listener string     `json:"listener,omitempty"`
	Node     ids.NodeID `json:"node,omitempty"`
	// Registry makes it an HTTP connection to the schema registry, for the principal that the connection has.
	Registry bool `json:"registry,omitempty"`
	// Check asks for the health of the registry. It needs DESCRIBE on the cluster.
	Check bool `json:"check,omitempty"`
	// Report asks a broker or a controller for reports. It needs DESCRIBE_CONFIGS on the cluster. A controller also
	// accepts CLUSTER_ACTION, so that a broker can relay the request.
	Report *ReportRequest `json:"report,omitempty"`
	// Status is like Report, but needs only DESCRIBE.
	Status *StatusRequest `json:"status,omitempty"`
	// Peer asks a broker or a controller only for Services.Peer. It needs no permission.
	Peer bool `json:"peer,omitempty"`
	// Usage asks a broker what its clients do. It needs DESCRIBE on the cluster.
	Usage *UsageRequest `json:"usage,omitempty"`
}

// Services is the answer to a ServiceRequest.
type Services struct {
	// Switched means that the connection has the other protocol after this response.
	Switched bool `json:"switched,omitempty"`
	// Registry is the value of gregor.registry.listener; "" if the broker serves none.
	Registry string `json:"registry,omitempty"`
	// ReadOnly means that the registry answers only GET on this connection, because its port might refuse this client.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Health is nil without the permission.
	Health *RegistryHealth `json:"health,omitempty"`
	// Peer answers ServiceRequest.Peer and ServiceRequest.Report.
	Peer    *PeerCheck   `json:"peer,omitempty"`
	Reports []NodeReport `json:"reports,omitempty"`
	// Statuses answers ServiceRequest.Status.
	Statuses []NodeStatus `json:"statuses,omitempty"`
	// Forbidden means that the client lacks the permission for reports, statuses or usage.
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
