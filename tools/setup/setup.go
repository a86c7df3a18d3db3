// Package setup writes the files of a production cluster for gregor init: one folder for each node and each client.
//
//	cluster       the nodes and secrets, which cluster.properties stores between runs
//	node_file     the content of a server.properties
//	client_files  the content of a client's files
//	certificates  a new authority, or the operator's certificates
//	plan          compares the wanted files with the existing ones, and writes them
//
// A run checks everything before it writes anything. It changes only the lines that the operator has not edited.
package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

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
)

// Request says what the folder of a cluster should have, in addition to its present content.
type Request struct {
	Folder                         string
	Controllers, Brokers, Combined []string          // HOST or HOST:PORT
	Racks                          map[string]string // by the same names
	Clients                        []string
	DataDirs                       []string // log.dirs of the new nodes
	Insecure                       bool
	Certificates                   string // the folder with the operator's certificates, or ""
	AuthorityKey                   string // the path of ca.key, if it has left the cluster's folder
	Renew                          bool
	Now                            time.Time
}

// NewPlan returns the changes that a request needs. It writes nothing.
func NewPlan(r Request) (*Plan, error) {
	before, err := loadCluster(r)
	if err != nil {
		return nil, err
	}
	after, named, err := before.with(r)
	if err != nil {
		return nil, err
	}
	p := &Plan{request: r, before: before, Cluster: after, IsNew: len(before.Nodes) == 0}
	p.Added = after.Nodes[len(before.Nodes):]
	if p.IsNew { // first, so that a run that is interrupted can be repeated
		p.put(ClusterFile, after.text())
	}
	if after.Secure {
		if err := p.openAuthority(); err != nil {
			return nil, err
		}
	}
	for _, n := range after.Nodes {
		if err := p.planNode(n, slices.Contains(named, n.ID)); err != nil {
			return nil, err
		}
	}
	if err := p.planAdmin(); err != nil {
		return nil, err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(r.Clients))) {
		if err := p.planClient(name); err != nil {
			return nil, err
		}
	}
	if !p.IsNew && len(p.Added) > 0 { // last, so that a repeated run still updates the files of the other nodes
		p.put(ClusterFile, after.text())
	}
	p.warnOfLayout()
	if len(r.DataDirs) > 0 && len(named) > len(p.Added) {
		p.warn("--data changes no %s that exists: edit its log.dirs", NodeFile)
	}
	return p, nil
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
		err = p.update(file, nodeFile(p.before, n), wanted)
	case isNamed:
		wanted, err = p.withEditsOfSibling(n, wanted)
		if len(p.request.DataDirs) > 0 {
			wanted = wanted.with("log.dirs", n.dataDirs(p.request.DataDirs))
		}
		p.put(file, wanted.text())
	default:
		if p.request.Renew || len(p.Added) > 0 {
			p.warn("%s has no folder here, and is left out: name it to write its folder again, or remove its id from %s", n.Name(), ClusterFile)
		}
		return nil
	}
	if err != nil || !p.Cluster.Secure {
		return err
	}
	p.putIfMissing(path.Join(n.Folder(), AuthorityFile), p.authority.trusted)
	return p.planKeyStore(n)
}

// refuseFormerNode fails if the folder of a new node is left from a node that had the same name.
func (p *Plan) refuseFormerNode(file string, n Node) error {
	if !slices.Contains(p.Added, n) {
		return nil
	}
	actual, err := properties.ReadFile(p.path(file))
	if id := strings.TrimSpace(actual["node.id"]); err == nil && id != fmt.Sprint(n.ID) {
		return fmt.Errorf("%s belongs to node %s, which has left the cluster: move that folder away", p.path(n.Folder()), id)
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
		for _, key := range changedKeys(nodeFile(p.before, sibling).values(), actual) {
			if describesOneNode(key, actual[key], sibling) {
				p.warn("%s has an edited %s, which %s may need in its own form", name, key, n.Name())
				continue
			}
			copied = append(copied, key)
			if value, isSet := actual[key]; isSet {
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

func (p *Plan) planAdmin() error {
	if p.Cluster.Secure {
		p.putIfMissing(path.Join(AdminFolder, TokenFile), p.Cluster.metricsToken+"\n")
	}
	return p.planLogin(AdminFolder, login{adminUser, p.Cluster.adminPassword})
}

var clientName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,99}$`)

func (p *Plan) planClient(name string) error {
	if !clientName.MatchString(name) {
		return human.Usage("--client %q: write a name of at most 100 letters, digits, dots, dashes, _ and @", name)
	}
	if name == adminUser || name == nodeUser {
		return human.Usage("--client %s: that is the name of a super user; choose another", name)
	}
	folder := path.Join(ClientsFolder, name)
	stored, err := os.ReadFile(p.path(path.Join(folder, PasswordFile)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	hasLogin := p.exists(path.Join(folder, JavaFile)) || p.exists(path.Join(folder, LibrdkafkaFile))
	if err != nil && hasLogin && p.Cluster.Secure {
		return fmt.Errorf("%s lacks its file %s: remove the folder to get a new password", p.path(folder), PasswordFile)
	}
	return p.planLogin(folder, login{name, cmp.Or(strings.TrimSpace(string(stored)), rand.Text())})
}

func (p *Plan) planLogin(folder string, l login) error {
	if p.Cluster.Secure {
		p.putIfMissing(path.Join(folder, PasswordFile), l.password+"\n")
		p.putIfMissing(path.Join(folder, AuthorityFile), p.authority.trusted)
	}
	trusted := p.authority.trusted
	if err := p.update(path.Join(folder, JavaFile), javaFile(p.before, l, trusted), javaFile(p.Cluster, l, trusted)); err != nil {
		return err
	}
	return p.update(path.Join(folder, LibrdkafkaFile), librdkafkaFile(p.before, l), librdkafkaFile(p.Cluster, l))
}

func (p *Plan) warnOfLayout() {
	if len(p.Added) == 0 {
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
