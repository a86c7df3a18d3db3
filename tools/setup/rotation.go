package setup

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

// The secrets that Request.Rotate can name.
const (
	Authority      = "authority"
	NodePassword   = "node-password"
	AdminPassword  = "admin-password"
	ClientPassword = "client-password"
)

// secretsOfNodes are rotated in three steps, which cluster.properties stores.
var secretsOfNodes = []string{Authority, NodePassword}

// Step is the state of a rotation. Nodes whose steps differ by one accept each other, so the files of a step can be
// copied in any order. The next step is written only when all nodes use them.
//
// A step is stored in cluster.properties first, and every run derives the other files from that state.
// So a run that was interrupted is completed by the next one.
type Step int

// The steps of a rotation. A user's password needs only the first two.
const (
	Complete Step = iota
	AcceptBoth
	UseNew
	DropOld
)

func (s Step) next() Step { return (s + 1) % (DropOld + 1) }

// steps returns the state of the rotations that cluster.properties stores.
func (c Cluster) steps() map[string]Step {
	return map[string]Step{Authority: c.authorityChange.step, NodePassword: c.nodeLogin.step}
}

// rotate takes the next step of the requested rotation.
func (p *Plan) rotate() error {
	switch step, isOfNodes := p.before.steps()[p.request.Rotate]; {
	case p.request.Cancel && isOfNodes:
		return p.cancelOnNodes(step)
	case p.request.Finish && step == Complete:
		p.IsIdle = true
		return nil
	case p.request.Finish && step != DropOld:
		return fmt.Errorf("the rotation is only at step %d of %d: continue it without --finish", step, DropOld)
	}
	switch p.request.Rotate {
	case Authority:
		return p.rotateAuthority()
	case NodePassword:
		return p.rotateNodePassword()
	case AdminPassword:
		return p.rotatePasswords(adminUser)
	case ClientPassword:
		return p.rotatePasswords(p.request.Clients...)
	}
	return human.Usage("--rotate %q: write %s, %s, %s or %s",
		p.request.Rotate, Authority, NodePassword, AdminPassword, ClientPassword)
}

func (p *Plan) warnOfRotations() {
	for _, secret := range secretsOfNodes {
		if step := p.Cluster.steps()[secret]; step != Complete && secret != p.request.Rotate {
			p.warn("a rotation is unfinished after step %d: continue it with --rotate %s", step, secret)
		}
	}
}

// checkNodes fails unless each node answers, and isCurrent accepts the listeners by which nodes connect to each other.
func (p *Plan) checkNodes(isCurrent func(Node, extensions.Credentials) error) error {
	return p.check(func(c *runningCluster) error {
		if err := c.refuseOtherNodes(p.Cluster); err != nil {
			return err
		}
		reports := c.reports(p.Cluster.Controllers())
		var problems []error
		for _, n := range p.Cluster.Nodes {
			report, hasAnswered := reports[n.ID]
			var problem error
			if !hasAnswered {
				problem = errors.New("does not answer: repeat this command if it is only slow; otherwise start it, or --remove it")
			}
			for _, listener := range nodeListeners {
				if credentials, hasListener := report.Credentials[strings.ToUpper(listener)]; hasListener {
					problem = cmp.Or(problem, isCurrent(n, credentials))
				}
			}
			if problem != nil {
				problems = append(problems, fmt.Errorf("%s %w", n.Name(), problem))
			}
		}
		return errors.Join(problems...)
	})
}

func (p *Plan) notCopied(n Node, file string) error {
	return fmt.Errorf("does not use %s yet: copy that file to the node, and repeat this command",
		p.path(path.Join(n.Folder(), file)))
}

// refuseMissingFolders keeps a rotation from leaving out a node.
func (p *Plan) refuseMissingFolders() error {
	for _, n := range p.Cluster.Nodes {
		if name := path.Join(n.Folder(), NodeFile); !p.exists(name) {
			return fmt.Errorf("%s is missing: copy the files of %s back from its machine, or --remove that node",
				p.path(name), n.Name())
		}
	}
	return nil
}
