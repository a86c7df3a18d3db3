// Package setup writes the files of a production cluster for gregor init: one folder for each node and each client.
//
//	cluster       the nodes and secrets, which cluster.properties stores between runs
//	node_file     the content of a server.properties
//	client_files  the content of a client's files
//	certificates  a new authority, or the operator's certificates
//	chain         verifies a certificate, and finds its intermediates
//	rotation      the steps that change the authority and the passwords
//	recover       rebuilds a lost folder from the files of the nodes
//	running       asks the running cluster whether a step is safe
//	update, plan  compare the wanted files with the existing ones, and write them
//
// A run checks everything before it writes anything. It keeps the operator's edits.
package setup

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/human"
)

// These names are relative to the cluster's folder, or to the folder of a node or client.
const (
	ClusterFile      = "cluster.properties"
	AuthorityKeyFile = "ca.key"
	AuthorityFile    = "ca.pem"
	AdminFolder      = "admin"
	ClientsFolder    = "clients"
	NodeFile         = "server.properties"
	KeyStoreFile     = "node.pem"
	JavaFile         = "client.properties"
	LibrdkafkaFile   = "librdkafka.properties"
	PasswordFile     = "password"
	TokenFile        = "metrics-token"

	ExternalJavaFile       = "client-external.properties"
	ExternalLibrdkafkaFile = "librdkafka-external.properties"
	NewAuthorityKeyFile    = "new-ca.key"
	OldAuthorityKeyFile    = "old-ca.key"
)

// NewPlan returns the changes that a request needs. It changes nothing.
func NewPlan(r Request) (*Plan, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	r.Clients = slices.Compact(slices.Sorted(slices.Values(r.Clients)))
	p, err := openFolder(r)
	if err != nil {
		return nil, err
	}
	if step := p.before.steps()[r.Rotate]; step != Complete && !r.Cancel {
		interrupted := *p
		interrupted.Step = step
		if err := interrupted.planFiles(); err != nil || len(interrupted.Changes) > 0 {
			return &interrupted, err
		}
	}
	if r.Rotate != "" {
		err = p.rotate()
	} else if r.Recover {
		err = p.recoverAdmin()
	}
	if err == nil {
		err = p.planFiles()
	}
	if err == nil && len(p.Removed) > 0 {
		err = p.checkRemoved()
	}
	if err != nil {
		return nil, err
	}
	p.warnOfLayout()
	p.warnOfRotations()
	if len(r.DataDirs) > 0 && len(p.named) > len(p.Added) {
		p.warn("--data changes no %s that exists: edit its log.dirs", NodeFile)
	}
	return p, nil
}

// openFolder returns a plan that knows the nodes before and after the request, and the present authority.
func openFolder(r Request) (*Plan, error) {
	before, err := loadCluster(r)
	if err != nil {
		return nil, err
	}
	p := &Plan{request: r, before: before, Cluster: before, IsNew: len(before.Nodes) == 0, passwords: map[string]string{}}
	p.Cluster.oldPasswords = map[string]string{}
	maps.Copy(p.Cluster.oldPasswords, before.oldPasswords)
	if p.Removed, err = p.Cluster.remove(r.Remove); err != nil {
		return nil, err
	}
	kept := len(p.Cluster.Nodes)
	if p.Cluster, p.named, err = p.Cluster.with(r); err != nil {
		return nil, err
	}
	p.Added = p.Cluster.Nodes[kept:]
	if p.IsNew { // first, so that a run that is interrupted can be repeated
		p.put(ClusterFile, p.Cluster.text())
	}
	if p.Cluster.Secure {
		err = p.openAuthority()
	}
	return p, err
}

func (p *Plan) planFiles() error {
	text := p.Cluster.text()
	if p.request.Cancel {
		text = p.Cluster.withoutRotation(p.request.Rotate).text()
	}
	takesStep := p.request.Rotate != "" && !p.request.Cancel
	hasChanged := !p.IsNew && (text != p.before.text() || p.request.Recover)
	if hasChanged && takesStep { // first, see Step
		p.put(ClusterFile, text)
	}
	if p.Cluster.Secure {
		p.authority.follow(p.Cluster.authorityChange)
		if err := p.planTrustStore("."); err != nil {
			return err
		}
	}
	for _, n := range p.Cluster.Nodes {
		if err := p.planNode(n, slices.Contains(p.named, n.ID)); err != nil {
			return err
		}
	}
	if err := p.planClients(); err != nil {
		return err
	}
	p.planAuthorityKeys()
	if hasChanged && !takesStep { // last, so that a repeated run still updates the other files
		p.put(ClusterFile, text)
	}
	return nil
}

func (p *Plan) planNode(n Node, isNamed bool) error {
	file := path.Join(n.Folder(), NodeFile)
	wanted := nodeFile(p.Cluster, n)
	var err error
	switch {
	case p.exists(file):
		if err := p.refuseFormerNode(file, n); err != nil {
			return err
		}
		former := n
		if i := p.before.find(n); i >= 0 {
			former = p.before.Nodes[i]
		}
		err = p.update(file, nodeFile(p.before, former), wanted, p.nodeSecrets)
	case isNamed:
		wanted, err = p.withEditsOfSibling(n, wanted)
		if len(p.request.DataDirs) > 0 {
			wanted = wanted.with("log.dirs", n.dataDirs(p.request.DataDirs))
		}
		p.put(file, wanted.text())
	default:
		if p.request.Renew || len(p.Added)+len(p.Removed)+len(p.request.External) > 0 {
			p.warn("%s has no directory here, and is left out: name it to write its directory again, or --remove it", n.Name())
		}
		return nil
	}
	if err != nil || !p.Cluster.Secure {
		return err
	}
	if err := p.planTrustStore(n.Folder()); err != nil {
		return err
	}
	return p.planKeyStore(n)
}

// refuseFormerNode fails if the folder of a new node is left from a node that had the same name.
func (p *Plan) refuseFormerNode(file string, n Node) error {
	if !slices.Contains(p.Added, n) {
		return nil
	}
	actual, err := properties.ReadFile(p.path(file))
	if id := strings.TrimSpace(actual["node.id"]); err == nil && id != fmt.Sprint(n.ID) {
		return fmt.Errorf("%s belongs to node %s, which has left the cluster: move that directory away", p.path(n.Folder()), id)
	}
	return err
}

// withEditsOfSibling gives a new node the settings that the operator has changed for a node with the same roles.
// Otherwise the new node would differ from the rest of its cluster.
func (p *Plan) withEditsOfSibling(n Node, wanted file) (file, error) {
	for _, sibling := range p.before.Nodes {
		name := path.Join(sibling.Folder(), NodeFile)
		if sibling.Roles != n.Roles || !p.exists(name) {
			continue
		}
		actual, err := properties.ReadFile(p.path(name))
		if err != nil {
			return nil, err
		}
		var copied []string
		unedited := nodeFile(p.before, sibling).values()
		for _, key := range changedKeys(unedited, actual) {
			if describesOneNode(key, actual[key], sibling) {
				p.warn("%s has an edited %s, which %s may need in its own form", name, key, n.Name())
				continue
			}
			copied = append(copied, key)
			if slices.Contains(listenerKeys, key) { // this run may add a listener
				wanted = wanted.with(key, changeList(actual[key], unedited[key], wanted.values()[key]))
			} else if value, isSet := actual[key]; isSet {
				wanted = wanted.with(key, value)
			} else {
				wanted = wanted.without(key)
			}
		}
		if len(copied) > 0 {
			p.warn("%s gets these edits of %s too: %s", n.Name(), name, strings.Join(copied, ", "))
		}
		break
	}
	return wanted, nil
}

func describesOneNode(key, value string, n Node) bool {
	ownKeys := []string{"node.id", "broker.id", "process.roles", "broker.rack", "listeners", "advertised.listeners", bootstrapKey}
	return slices.Contains(ownKeys, key) || slices.Contains(hostInValue.FindAllString(value, -1), n.Host)
}

var hostInValue = lazyregexp.New(`[\w.-]+`)

func (p *Plan) warnOfLayout() {
	if len(p.Added)+len(p.Removed) == 0 {
		return
	}
	brokers, controllers := len(p.Cluster.Brokers()), len(p.Cluster.Controllers())
	switch {
	case brokers < replicas || controllers < replicas:
		p.warn("the cluster stops when one node fails or restarts: production needs three brokers and three controllers")
	case controllers%2 == 0:
		p.warn("%d controllers survive no more failures than %d", controllers, controllers-1)
	}
	p.warnOfRacks()
	if former := len(p.before.Brokers()); !p.IsNew && former < min(brokers, replicas) {
		p.warn("existing topics keep their %s: add more with gregor topic set-replicas, as docs/guide/grow.md shows",
			human.Count(former, "replica", "replicas"))
	}
}

func (p *Plan) path(name string) string {
	return filepath.Join(p.request.Folder, filepath.FromSlash(name))
}

// warnOfRacks names the racks that the quorum would depend on.
func (p *Plan) warnOfRacks() {
	var c rackloss.Cluster
	for _, n := range p.Cluster.Brokers() {
		c.Brokers = append(c.Brokers, rackloss.Broker{ID: int32(n.ID), Rack: n.Rack})
	}
	for _, n := range p.Cluster.Controllers() {
		c.Voters = append(c.Voters, rackloss.Voter{ID: int32(n.ID), Rack: n.Rack})
	}
	verdict := rackloss.Judge(c)
	for _, risk := range rackloss.Risks(verdict.Losses...) {
		if verdict.HasRacks() && risk.Cause != rackloss.FewReplicas { // too few controllers have their own warning
			p.warn("%s: %s", risk.Where(), risk.Problem)
		}
	}
}
