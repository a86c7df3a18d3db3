package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// alterUserSCRAMCredentials reserves the name of the nodes' PLAIN login, because a SCRAM user of that name would have the
// nodes' rights. The nodes' user may take the name to move to SCRAM, and so may the setup of a cluster that has no logins yet.
func (s *Server) alterUserSCRAMCredentials() handle {
	return func(r *request) {
		who, reserved := r.client.Principal, s.parts.NodeUser
		if r.rules == nil || who.Name == reserved || who.Name == principal.Anonymous.Name {
			reserved = ""
		}
		command(s.parts.Active, func(e *decide.Env, req *kmsg.AlterUserSCRAMCredentialsRequest) (decide.Decision, error) {
			e.ReservedUser = reserved
			return decide.AlterUserSCRAMCredentials(e, req)
		})(r)
	}
}
