package decide

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// RegisterController records a controller's listeners and features (KIP-919).
func RegisterController(e *Env, req *kmsg.ControllerRegistrationRequest) (Decision, error) {
	if !e.mv().SupportsControllerRegistration() {
		return Decision{}, errorf(kerr.UnsupportedVersion, "The current MetadataVersion is too old to support controller registrations.")
	}
	rec := &records.RegisterControllerRecord{ControllerID: ids.NodeID(req.ControllerID), IncarnationID: req.IncarnationID}
	for _, l := range req.Listeners {
		if err := checkProtocol(l.Name, l.SecurityProtocol); err != nil {
			return Decision{}, err
		}
		rec.EndPoints = append(rec.EndPoints, records.ControllerEndpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	node := extensions.Registration{Incarnation: req.IncarnationID}
	for _, f := range req.Features {
		node.Features = append(node.Features, f.Name)
		rec.Features = append(rec.Features, records.ControllerFeature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
	}
	reply := req.ResponseKind().(*kmsg.ControllerRegistrationResponse)
	if claim := e.Image.Features.GroupsClaim(); claim != "" && !extensions.Supports(node, extensions.ACLGroups(claim)) {
		// The refused controller goes on serving, and an older one does not log the message.
		reason := ignoresGroups(rec.ControllerID, claim)
		reply.ErrorCode, reply.ErrorMessage = kerr.UnsupportedVersion.Code, &reason
		return Decision{Reply: reply, Warning: reason + " Until then, clients of its controller listener may escape a DENY."}, nil
	}
	reply.ErrorMessage = new(string) // Kafka sends an empty message here, not null
	d := Decision{Atomic: true, Reply: reply, Warning: closedTopicsWarning(e.Image.Configs, "Controller", rec.ControllerID, node)}
	d.add(rec, 0)
	return d, nil
}

// UnregisterController removes the registration of a controller (KIP-1312). A controller that still
// runs registers again.
func UnregisterController(e *Env, req *kmsg.UnregisterControllerRequest) (Decision, error) {
	id := ids.NodeID(req.ControllerID)
	switch {
	case id == e.ID:
		return Decision{}, errorf(kerr.InvalidRequest, "Controller cannot unregister itself while it is active.")
	case !e.mv().SupportsControllerUnregistration():
		return Decision{}, errorf(kerr.UnsupportedVersion, "The current MetadataVersion is too old to support controller unregistration.")
	case e.Image.Cluster.Controller(id) == nil:
		return Decision{}, errorf(kerr.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
	}
	d := Decision{Atomic: true, Reply: req.ResponseKind()}
	d.add(&records.UnregisterControllerRecord{ControllerID: id}, 0)
	return d, nil
}

// apacheKafkaVoter returns another voter that is registered as Apache Kafka, or ids.NoNode.
func apacheKafkaVoter(e *Env) ids.NodeID {
	for _, id := range e.Voters {
		c := e.Image.Cluster.Controller(id)
		if id != e.ID && c != nil && !extensions.Supports(c.Registration(), extensions.Gregor) {
			return id
		}
	}
	return ids.NoNode
}
