package setup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// nodeListeners are the listeners by which nodes connect to each other, as keys name them.
var nodeListeners = []string{"brokers", "controller"}

func plainKey(listener string) string { return "listener.name." + listener + ".plain." + jaasKey }

// nodeLogin is the login that all nodes share.
type nodeLogin struct {
	login
	second string // a password that the nodes accept, but do not send
	// revision counts the steps of all rotations. Nodes report it, so that no hash of a password leaves them.
	revision int
	step     Step
}

// module returns the value of sasl.jaas.config. It keeps the other options of the present value.
func (l nodeLogin) module(present map[string]string) string {
	text := plainModule
	others := maps.Clone(present)
	add := func(option, value string) {
		delete(others, option)
		if value != "" {
			text += fmt.Sprintf(" %s=%q", option, value)
		}
	}
	add("username", l.user)
	add("password", l.password)
	add("user_"+l.user, l.password)
	add(sasl.SecondPasswordOption, l.second)
	add(sasl.RevisionOption, l.label())
	for _, option := range slices.Sorted(maps.Keys(others)) {
		add(option, others[option])
	}
	return text + ";"
}

func (l nodeLogin) label() string {
	if l.revision == 0 {
		return ""
	}
	return strconv.Itoa(l.revision)
}

func parseNodeLogin(module string) (l nodeLogin, _ error) {
	m, err := sasl.ParseJAAS(module)
	l.login = login{m.Options["username"], m.Options["password"]}
	if err != nil || l.user == "" || l.password == "" || strings.Contains(module, "${") {
		return l, errors.New("the nodes' PLAIN login must have its username and password in this file")
	}
	l.second = m.Options[sasl.SecondPasswordOption]
	l.revision, _ = strconv.Atoi(m.Options[sasl.RevisionOption]) // 0 before the first rotation
	return l, nil
}

// loginInFiles returns the login of the nodes' files. It differs from cluster.properties after a change by hand.
func (p *Plan) loginInFiles() (shared nodeLogin, _ error) {
	for _, n := range p.Cluster.Nodes {
		file := p.path(path.Join(n.Folder(), NodeFile))
		props, err := properties.ReadFile(file)
		if err != nil {
			return shared, err
		}
		for _, listener := range nodeListeners {
			l, err := parseNodeLogin(props[plainKey(listener)])
			if err == nil && shared.user != "" && l != shared {
				err = errors.New("give all nodes the same login on both listeners first")
			}
			if err != nil {
				return shared, fmt.Errorf("%s: %s: %w", file, plainKey(listener), err)
			}
			shared = l
		}
	}
	return shared, nil
}

func (p *Plan) rotateNodePassword() error {
	l := &p.Cluster.nodeLogin
	err := p.refuseMissingFolders()
	if err == nil && l.step == Complete {
		*l, err = p.loginInFiles()
	}
	if err != nil {
		return err
	}
	if err := p.checkNodes(p.usesLogin); err != nil {
		return err
	}
	l.step = l.step.next()
	switch p.Step = l.step; l.step {
	case AcceptBoth:
		l.second = rand.Text()
	case UseNew:
		l.password, l.second = l.second, l.password
	case DropOld:
		l.second = ""
	case Complete:
		return nil
	}
	l.revision++
	return nil
}

// usesLogin compares a running node with the login of its folder.
func (p *Plan) usesLogin(n Node, c extensions.Credentials) error {
	l := p.Cluster.nodeLogin
	if revision, _ := strconv.Atoi(c.LoginRevision); revision > l.revision {
		return errors.New("has a newer login than this directory: copy nothing from here; use the newest directory, " +
			"or --recover a new one")
	}
	if c.LoginRevision != l.label() {
		return p.notCopied(n, NodeFile)
	}
	return nil
}

// nodeSecrets returns the lines of a node's file that a rotation determines.
func (p *Plan) nodeSecrets(actual map[string]string) (f file, _ error) {
	if p.passwords[adminUser] != "" && actual[firstUserKey] != "" {
		f = append(f, set(firstUserKey, p.Cluster.adminCredential()))
	}
	if p.Cluster.nodeLogin.step == Complete {
		return f, nil
	}
	for _, listener := range nodeListeners {
		m, err := sasl.ParseJAAS(actual[plainKey(listener)])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", plainKey(listener), err)
		}
		f = append(f, set(plainKey(listener), p.Cluster.nodeLogin.module(m.Options)))
	}
	return f, nil
}
