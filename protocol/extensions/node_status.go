package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

// StatusRequest asks a node whether it has caught up. Commands repeat it while they wait, so unlike a ReportRequest it
// does not make the node test its connections.
type StatusRequest struct {
	// Relay asks a broker for the statuses of these controllers instead of its own. It skips ids that are no controllers.
	Relay []ids.NodeID `json:"relay,omitempty"`
	// CallBack asks the active controller only to connect to this controller. The one status in the answer has Unanswered.
	CallBack *ids.NodeID `json:"callBack,omitempty"`
}

// NodeStatus is a node's own verdict on its progress.
type NodeStatus struct {
	Node ids.NodeID `json:"node"`
	// Unanswered says why the node could not be asked, and Unknown why it has answered without a status.
	// The other fields are empty in both cases.
	Unanswered string `json:"unanswered,omitempty"`
	Unknown    string `json:"unknown,omitempty"`
	// NotInSync is the reason with which /insyncz fails, or "".
	NotInSync string `json:"notInSync,omitempty"`
	// Unreached maps the brokers to which this broker cannot connect to the last error.
	Unreached map[ids.NodeID]string `json:"unreached,omitempty"`
	Audit     AuditStatus           `json:"audit,omitzero"`
}

// AuditStatus says how much of a node's audit log is in its topic.
type AuditStatus struct {
	Topic string `json:"topic,omitempty"` // "" if the node sends no entries
	// Written and Sent are the numbers of the last entries in the file and in the topic.
	Written int64  `json:"written,omitempty"`
	Sent    int64  `json:"sent,omitempty"`
	Error   string `json:"error,omitempty"` // why the last attempt to send has failed
}

// OwnStatus returns the status in the answer of a node that was asked for its own.
func (s Services) OwnStatus(node ids.NodeID) NodeStatus {
	switch {
	case len(s.Statuses) == 0:
		return NodeStatus{Node: node, Unknown: "Apache Kafka does not report this"}
	case s.Statuses[0].Node != node:
		return NodeStatus{Node: node, Unanswered: "another node answers at its address: correct its advertised.listeners"}
	}
	return s.Statuses[0]
}
