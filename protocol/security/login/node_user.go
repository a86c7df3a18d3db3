package login

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// nodeUser is the user that this node uses to log in to other controllers. The controller listeners
// accept this user even if the metadata does not contain it yet. This is necessary because the
// controllers can read the users from the metadata log only after they have elected a leader. For this
// reason, Apache Kafka's controllers cannot use SCRAM for logins to each other.
type nodeUser struct {
	sasl.ScramUsers
	name       string
	credential sasl.Credential
}

// User implements sasl.ScramUsers.
func (u *nodeUser) User(mechanism, name string) (sasl.Credential, bool) {
	c, found := u.ScramUsers.User(mechanism, name)
	if !found && name == u.name {
		return u.credential, true
	}
	return c, found
}

// scramUsers returns the users that may log in to a listener.
func (b *Builder) scramUsers(s scope) (sasl.ScramUsers, error) {
	controller := slices.ContainsFunc(s.values.List(prop.ControllerListenerNames), func(name string) bool { return strings.EqualFold(name, s.listener) })
	if !controller {
		return b.Users, nil
	}
	m, _, err := s.findModule()
	if err != nil || m.Options["username"] == "" || m.Options["password"] == "" {
		return b.Users, err
	}
	salt, err := sasl.NewSalt(rand.Reader)
	if err != nil {
		return nil, err
	}
	hash := sasl.Hashes[s.mechanism]
	salted, err := hash.SaltPassword(m.Options["password"], salt, sasl.MinIterations)
	if err != nil {
		return nil, err
	}
	return &nodeUser{ScramUsers: b.Users, name: m.Options["username"], credential: hash.Credential(salted, salt, sasl.MinIterations)}, nil
}
