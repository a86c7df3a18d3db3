package login

import (
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// scramUsersOption lets the SCRAM users of the metadata log in with PLAIN. It is off by default, because a listener
// with PLAIN may be meant only for the users of its file. Kafka ignores unknown options of a module.
const scramUsersOption = "scramUsers"

// plain returns the mechanism PLAIN with the users that the listener's login module admits.
func (b *Builder) plain(s scope) (sasl.Mechanism, error) {
	m, err := s.module()
	if err != nil {
		return nil, err
	}
	inFile, second := passwords(m), secondPasswords(m)
	switch option := m.Options[scramUsersOption]; {
	case admitsScramUsers(m):
		stored, err := b.storedPasswords(s)
		if err != nil {
			return nil, err
		}
		return sasl.NewPlain(inFile.Check, second.Check, stored), nil
	case option == "", strings.EqualFold(option, "false"):
		if len(inFile) == 0 {
			b.warnOnce(`No client can log in with PLAIN: add user_<name>="<password>" or scramUsers="true" to a PlainLoginModule`,
				zap.String("listener", s.listener))
		}
		return sasl.NewPlain(inFile.Check, second.Check), nil
	}
	return nil, fmt.Errorf(`listener %s: set %s in its PlainLoginModule to "true" or "false"`, s.listener, scramUsersOption)
}

// passwords returns the options user_<name>=<password>.
func passwords(m sasl.LoginModule) sasl.Passwords {
	out := sasl.Passwords{}
	for option, password := range m.Options {
		if name, ok := strings.CutPrefix(option, "user_"); ok {
			out[name] = password
		}
	}
	return out
}

// secondPasswords returns the second password of the module's own user. An empty password never logs in.
func secondPasswords(m sasl.LoginModule) sasl.Passwords {
	own := m.Options["username"]
	if m.Options["user_"+own] == "" {
		return nil
	}
	return sasl.Passwords{own: m.Options[sasl.SecondPasswordOption]}
}

func admitsScramUsers(m sasl.LoginModule) bool {
	return strings.EqualFold(m.Options[scramUsersOption], "true")
}

// storedMechanisms returns the SCRAM mechanisms whose passwords count for PLAIN. If the listener enables only one, a
// user's password for the other one does not count, because it may be an old one.
func (s scope) storedMechanisms() []string {
	enabled := s.values.List(specific(scope{values: s.values, listener: s.listener}, prop.SASLEnabledMechanisms))
	all := []string{sasl.ScramSHA512, sasl.ScramSHA256}
	mechanisms := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !slices.Contains(enabled, name) })
	if len(mechanisms) == 0 {
		return all
	}
	return mechanisms
}

// storedPasswords returns a check against the SCRAM users.
func (b *Builder) storedPasswords(s scope) (sasl.PasswordCheck, error) {
	protocols, err := s.values.ProtocolMap()
	if err != nil {
		return nil, err
	}
	if protocols[strings.ToUpper(s.listener)] != "SASL_SSL" {
		return nil, fmt.Errorf("listener %s has no TLS, so PLAIN would reveal the passwords of the SCRAM users: "+
			"use SASL_SSL, or remove %s from its PlainLoginModule", s.listener, scramUsersOption)
	}
	mechanisms := s.storedMechanisms()
	if b.verifier == nil {
		b.verifier = newPasswordVerifier(b.Users)
	}
	return func(name, password string) (bool, sasl.PasswordID, error) {
		id, err := b.verifier.check(mechanisms, name, password)
		return id != 0, id, err
	}, nil
}
