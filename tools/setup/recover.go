package setup

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// recoverCluster rebuilds the content of cluster.properties from the nodes' files, which the operator has copied back.
func recoverCluster(folder string) (Cluster, error) {
	c := Cluster{adminPassword: rand.Text()}
	entries, _ := os.ReadDir(folder) // a missing folder has no nodes
	var controllers []string
	var logins []nodeLogin
	for _, e := range entries {
		file := filepath.Join(folder, e.Name(), NodeFile)
		props, err := properties.ReadFile(file)
		if e.Type().IsRegular() || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = c.recoverNode(e.Name(), props)
		}
		if err == nil && c.Secure {
			var l nodeLogin
			l, err = parseNodeLogin(props[plainKey("brokers")])
			logins = append(logins, l)
		}
		if err != nil {
			return c, fmt.Errorf("%s: %w", file, err)
		}
		if list := splitList(props[bootstrapKey]); len(list) > len(controllers) {
			controllers = list
		}
	}
	if len(c.Brokers()) == 0 || len(c.Controllers()) == 0 {
		return c, fmt.Errorf("copy %s, %s and %s of every broker and controller into %s first",
			NodeFile, AuthorityFile, KeyStoreFile, filepath.Join(folder, "HOST"))
	}
	// The controllers keep their order, so that the files do not look edited. The unsigned -1 puts brokers last.
	rank := func(n Node) uint { return uint(slices.Index(controllers, n.Address(ControllerPort))) }
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), a.ID-b.ID) })
	slices.Sort(c.usedIDs)
	c.usedIDs = slices.Compact(c.usedIDs)
	c.metricsToken = cmp.Or(c.metricsToken, rand.Text())
	if c.Secure {
		c.nodeLogin = newestLogin(logins)
	}
	return c, nil
}

// newestLogin also finds the step of an unfinished rotation.
func newestLogin(logins []nodeLogin) nodeLogin {
	l := slices.MaxFunc(logins, func(a, b nodeLogin) int { return a.revision - b.revision })
	if l.revision > 0 && slices.ContainsFunc(logins, func(other nodeLogin) bool { return other.second != "" }) {
		l.step = Step(l.revision-1)%DropOld + 1
	}
	return l
}

func (c *Cluster) recoverNode(folder string, props map[string]string) error {
	value := func(key string) string { return strings.TrimSpace(props[key]) }
	advertised := map[string]string{}
	for _, entry := range splitList(value("advertised.listeners")) {
		listener, address, _ := strings.Cut(entry, "://")
		advertised[listener] = address
	}
	roles := strings.Join(slices.Sorted(slices.Values(splitList(value("process.roles")))), ",")
	address, port := advertised["BROKERS"], BrokerPort
	if roles == controllerRole {
		address, port = advertised["CONTROLLER"], ControllerPort
	}
	n, err := parseNode(address, roles)
	if err == nil {
		n.ID, err = strconv.Atoi(value("node.id"))
	}
	clusterID := value("gregor.format.cluster.id")
	if err != nil || clusterID == "" || roles == "" {
		return errors.New("gregor init has not written this file, or its listeners were renamed")
	}
	n.FirstPort -= int(port)
	if n.FirstPort == usualPorts[ClientPort] && n.Folder() != folder {
		n.FirstPort = 0
	}
	if n.Folder() != folder {
		return fmt.Errorf("this is the node %s: rename its directory to %s", n.Name(), n.Folder())
	}
	if c.ID = cmp.Or(c.ID, clusterID); c.ID != clusterID {
		return fmt.Errorf("it belongs to another cluster than %s", c.Nodes[0].Name())
	}
	n.Rack = value("broker.rack")
	if slices.Contains(splitList(value("listeners")), externalListener+"://"+n.boundAddress(ExternalPort)) {
		n.External = advertised[externalListener]
	}
	c.Secure = strings.Contains(value("listener.security.protocol.map"), "BROKERS:SASL_SSL")
	c.metricsToken = cmp.Or(c.metricsToken, value("gregor.http.metrics.token"))
	c.Nodes = append(c.Nodes, n)
	for id := n.firstID(); id <= n.ID; id++ { // a gap is a node that has left
		c.usedIDs = append(c.usedIDs, id)
	}
	return nil
}

// trustedByNodes returns the authorities of all nodes, which differ during a rotation.
func (p *Plan) trustedByNodes() (all []*x509.Certificate, _ error) {
	for _, n := range p.Cluster.Nodes {
		trusted, err := readKeyStore(p.path(path.Join(n.Folder(), AuthorityFile)))
		if err == nil {
			_, err = readKeyStore(p.path(path.Join(n.Folder(), KeyStoreFile)))
		}
		if err != nil {
			return nil, fmt.Errorf("%w: copy this file from %s too", err, n.Name())
		}
		all = union(all, trusted.chain)
	}
	return all, nil
}

// recoverAdmin gives the administrator a second password, so that backups and mirrors with the lost one keep working.
func (p *Plan) recoverAdmin() error {
	err := p.check(func(c *runningCluster) error { return c.refuseOtherNodes(p.Cluster) })
	if err != nil || !p.Cluster.Secure {
		return err
	}
	if err = p.rotatePasswords(adminUser); err != nil && p.request.Force {
		p.warn("the password in %s does not work until you run --rotate %s: %v", p.path(AdminFolder), AdminPassword, err)
		p.Step = Complete
		return nil
	}
	return err
}
