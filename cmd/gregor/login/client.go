package login

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/sasl"
)

// Client returns the login that this node uses when it connects to a listener of another node. The
// user and the password are in the listener's sasl.jaas.config, as in Kafka. If listener is "", the
// properties are those of a client, without a listener prefix.
func Client(v *configs.Values, listener, mechanism string) (*conn.ClientLogin, error) {
	s := scope{values: v, listener: listener, mechanism: mechanism}
	if modules[mechanism] == "" {
		return nil, fmt.Errorf("gregor does not support the mechanism %q: use %s", mechanism, supported)
	}
	if mechanism == sasl.GSSAPI {
		return s.kerberosClient()
	}
	m, err := s.module()
	if err != nil {
		return nil, err
	}
	if mechanism == sasl.OAuthBearer {
		return s.tokenClient(m)
	}
	name, password := m.Options["username"], m.Options["password"]
	token := strings.EqualFold(m.Options["tokenauth"], "true")
	return &conn.ClientLogin{Mechanism: mechanism, Start: func(context.Context, string) (sasl.Client, error) {
		switch {
		case name == "" || password == "": // checked only at the first login, because a single node needs no user
			return nil, fmt.Errorf("%s: username and password are missing, with which to log in", s.prefixed("sasl.jaas.config"))
		case mechanism == sasl.Plain:
			return sasl.NewPlainClient(name, password), nil
		}
		return sasl.NewScramClient(mechanism, name, password, token, rand.Reader), nil
	}}, nil
}
