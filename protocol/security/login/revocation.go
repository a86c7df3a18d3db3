package login

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// currentCheck returns sasl.Enabled.IsCurrent for a mechanism. Access tokens and Kerberos tickets have none, because a
// node does not learn of their revocation.
func (b *Builder) currentCheck(s scope) func(*sasl.Identity) bool {
	m, _, _ := s.findModule() // start has reported an error that matters
	var isCurrent func(*sasl.Identity) bool
	switch s.mechanism {
	case sasl.Plain:
		isCurrent = b.currentPlainCheck(s, m)
	case sasl.ScramSHA256, sasl.ScramSHA512:
		isCurrent = func(who *sasl.Identity) bool { return who.IsStored(b.Users, s.mechanism) }
	default:
		return nil
	}
	if !slices.Contains(b.NodeListeners, s.listener) {
		return isCurrent
	}
	own := &ownLogin{name: m.Options["username"], password: m.Options["password"]}
	return func(who *sasl.Identity) bool { return isCurrent(who) || own.isUsedBy(who) }
}

func (b *Builder) currentPlainCheck(s scope, m sasl.LoginModule) func(*sasl.Identity) bool {
	inFile := []sasl.Passwords{passwords(m), secondPasswords(m)}
	var mechanisms []string
	if admitsScramUsers(m) {
		mechanisms = s.storedMechanisms()
	}
	return func(who *sasl.Identity) bool {
		isInFile := func(p sasl.Passwords) bool { return who.Used(p[who.Principal.Name]) }
		isStored := func(mechanism string) bool { return who.IsStored(b.Users, mechanism) }
		return slices.ContainsFunc(inFile, isInFile) || slices.ContainsFunc(mechanisms, isStored)
	}
}

// ownLogin is the user with which this node logs in to other nodes. Their connections stay open while this node has the
// same password in its settings. Otherwise a change of that user in the metadata would split the cluster, which could
// then not undo the change.
type ownLogin struct {
	name, password string
	matches        sync.Map // maps a sasl.PasswordID to the result of Used, which salts the password
}

func (o *ownLogin) isUsedBy(who *sasl.Identity) bool {
	if who.Principal.Name != o.name || who.Principal.TokenAuthenticated {
		return false
	}
	if isSame, known := o.matches.Load(who.Password); known {
		return isSame.(bool)
	}
	isSame := who.Used(o.password)
	if who.Password != 0 {
		o.matches.Store(who.Password, isSame)
	}
	return isSame
}
