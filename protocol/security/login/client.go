package login

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Client returns the login that this node uses when it connects to a listener of another node. The
// user and the password are in the listener's sasl.jaas.config, as in Kafka. The property key names the
// mechanism. If it is unknown, the node starts as Kafka does, and each login fails.
func (b *Builder) Client(v *configs.Values, listener string, key prop.String) (*conn.ClientLogin, error) {
	s := scope{values: v, listener: listener, mechanism: v.String(key)}
	if isMechanism(s.mechanism) {
		create := scope.client
		if s.mechanism == sasl.OAuthBearer {
			create = b.tokenClient
		}
		client, err := create(s)
		if err == nil {
			b.warnOfForeignModules(s)
		}
		return client, err
	}
	err := fmt.Errorf("%s: %w", key, unknownMechanism(s.mechanism))
	b.warnOnce("This node cannot log in to other nodes", zap.String("listener", listener), zap.String("error", err.Error()))
	return &conn.ClientLogin{Mechanism: s.mechanism, Start: func(context.Context, string) (sasl.Client, error) { return nil, err }}, nil
}

func unknownMechanism(name string) error {
	return fmt.Errorf("gregor does not support the mechanism %q: use %s", name, supported)
}

// client returns the login of a node or a command.
func (s scope) client() (*conn.ClientLogin, error) {
	mechanism := s.mechanism
	if !isMechanism(mechanism) {
		return nil, unknownMechanism(mechanism)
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
	salter := keepLatest(sasl.Hashes[mechanism].Salter(password))
	return &conn.ClientLogin{Mechanism: mechanism, Start: func(context.Context, string) (sasl.Client, error) {
		switch {
		case name == "" || password == "": // checked only at the first login, because a single node needs no user
			return nil, fmt.Errorf("%s: username and password are missing, with which to log in", prefixed(s, prop.SASLJAASConfig))
		case mechanism == sasl.Plain:
			return sasl.NewPlainClient(name, password), nil
		}
		return sasl.NewSaltedScramClient(mechanism, name, salter, token, rand.Reader), nil
	}}, nil
}
