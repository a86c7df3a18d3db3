package setup

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// storedUsers maps a user and a mechanism to the credential that the cluster stores.
type storedUsers map[string]map[string]sasl.Credential

func (c *runningCluster) users() (storedUsers, error) {
	all, err := transfer.Credentials(c.ctx, c.client)
	users := storedUsers{}
	for _, stored := range all {
		mechanism := kadm.ScramMechanism(stored.Mechanism).String()
		key, _, salt, _ := extensions.ScramKeys(stored.Keys).Split(sasl.Hashes[mechanism].Size())
		if users[stored.User] == nil {
			users[stored.User] = map[string]sasl.Credential{}
		}
		users[stored.User][mechanism] = sasl.Credential{Salt: salt, StoredKey: key, Iterations: int(stored.Iterations)}
	}
	return users, err
}

// second reports whether a user has a second password, and whether that is the one of the login.
func (u storedUsers) second(l login) (exists, matches bool) {
	for mechanism, second := range u[l.user+sasl.SecondPasswordSuffix] {
		if bytes.Equal(second.Salt, u[l.user][mechanism].Salt) {
			return true, sasl.Hashes[mechanism].Matches(second, l.password)
		}
	}
	return false, false
}

// isFirst reports whether the login has the password from before a rotation.
func (u storedUsers) isFirst(l login) bool {
	for mechanism, first := range u[l.user] {
		if sasl.Hashes[mechanism].Matches(first, l.password) {
			return true
		}
	}
	return false
}

// rotatePasswords gives users a second password, or makes that their only one. The cluster stores the state.
func (p *Plan) rotatePasswords(names ...string) error {
	if !p.request.ClientsReady {
		p.Step = AcceptBoth
	}
	return p.ask(func(c *runningCluster) error {
		users, err := c.users()
		if err == nil && p.request.ClientsReady && !p.request.Force {
			err = c.checkLogins(names, p.request.Cancel)
		}
		for _, name := range names {
			if err == nil {
				err = p.rotatePassword(users, name)
			}
		}
		return err
	})
}

func (p *Plan) rotatePassword(users storedUsers, name string) error {
	password, err := p.storedPassword(name)
	l := login{name, password}
	switch hasSecond, isInFolder := users.second(l); {
	case err != nil:
		return err
	case users[name] == nil && name != adminUser:
		return fmt.Errorf("the cluster has no user %s: for a new application, leave out --rotate", name)
	case p.request.Cancel:
		return p.cancelPassword(users, l)
	case p.request.ClientsReady && !isInFolder:
		return fmt.Errorf("no new password of %s waits in this directory: to begin a rotation, leave out --clients-ready", name)
	case p.request.ClientsReady:
		p.keepOnly(l, users)
	case isInFolder: // the first step is repeated
	case hasSecond && !p.request.Force && !p.request.Recover:
		return fmt.Errorf("%s has a second password that %s does not have: copy that directory back from the application, "+
			"or end that password with --force", name, p.path(folderOf(name)))
	default:
		if users.isFirst(l) {
			p.Cluster.oldPasswords[name] = l.password
		}
		l.password = rand.Text()
		p.inCluster = append(p.inCluster, func(c *runningCluster) error { return c.addPassword(l, users[name]) })
	}
	p.handOut(l)
	return nil
}

// handOut puts a password into its user's files.
func (p *Plan) handOut(l login) {
	p.passwords[l.user] = l.password
	if l.user == adminUser {
		p.Cluster.adminPassword = l.password
	}
}

// keepOnly revokes the user's other password.
func (p *Plan) keepOnly(l login, users storedUsers) {
	delete(p.Cluster.oldPasswords, l.user)
	p.inCluster = append(p.inCluster, func(c *runningCluster) error { return c.keepOnly(l, users) })
}

// keepOnly leaves the connections of the login open.
func (c *runningCluster) keepOnly(l login, users storedUsers) error {
	secondName := l.user + sasl.SecondPasswordSuffix
	for mechanism, first := range users[l.user] {
		if sasl.Hashes[mechanism].Matches(first, l.password) {
			continue
		}
		salt := []byte(rand.Text())
		if second, ok := users[secondName][mechanism]; ok {
			salt = second.PasswordID().NextSalt()
		}
		if err := c.storePassword(l, mechanism, salt, first.Iterations); err != nil {
			return err
		}
	}
	if users[secondName] == nil {
		return nil
	}
	_, err := user.Delete(c.ctx, c.client, []string{secondName}, false)
	return err
}

// addPassword stores a second password, with the salts of the user's present credentials.
func (c *runningCluster) addPassword(l login, present map[string]sasl.Credential) error {
	if len(present) == 0 {
		return c.createUser(l)
	}
	second := login{l.user + sasl.SecondPasswordSuffix, l.password}
	for mechanism, first := range present {
		if err := c.storePassword(second, mechanism, first.Salt, first.Iterations); err != nil {
			return err
		}
	}
	return nil
}

func (c *runningCluster) storePassword(l login, mechanism string, salt []byte, iterations int) error {
	salted, err := sasl.Hashes[mechanism].SaltPassword(l.password, salt, iterations)
	if err != nil {
		return err
	}
	results, err := user.Alter(c.ctx, c.client, nil, []kadm.UpsertSCRAM{{User: l.user, Mechanism: user.Mechanisms[mechanism],
		Iterations: int32(iterations), Salt: salt, SaltedPassword: salted}})
	if err := cmp.Or(err, admin.ResultOf(results, l.user)); err != nil {
		return fmt.Errorf("user %s: %w", l.user, err)
	}
	return nil
}

func (c *runningCluster) createUser(l login) error {
	change := user.PasswordChange{Creates: true, Mechanisms: []string{sasl.ScramSHA512}}
	_, err := change.Run(c.ctx, c.client, l.user, l.password)
	return err
}

// changeUsers runs before the files are written, so that no file has a password that does not work.
func (p *Plan) changeUsers() error {
	if len(p.inCluster) == 0 {
		return nil
	}
	return p.ask(func(c *runningCluster) (err error) {
		for _, change := range p.inCluster {
			err = errors.Join(err, change(c))
		}
		return err
	})
}
