package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/human"
)

const oldPasswordPrefix = "old.password."

// text returns the content of cluster.properties.
func (c Cluster) text() string {
	f := file{comment("Only gregor init reads this file, to add nodes and clients. Keep it as secret as ca.key."),
		set("cluster.id", c.ID), set("secure", c.Secure), set("used.ids", human.Join(c.usedIDs, ","))}
	if c.Secure {
		f = append(f, set("node.user", c.nodeLogin.user), set("node.password", c.nodeLogin.password),
			set("admin.password", c.adminPassword), set("metrics.token", c.metricsToken))
	}
	if l := c.nodeLogin; l.revision > 0 {
		f = append(f, set("node.password.second", l.second), set("node.password.revision", l.revision),
			set("node.password.step", l.step))
	}
	if a := c.authorityChange; a.step != Complete {
		f = append(f, set("authority.step", a.step),
			set("authority.from", encodeCertificates(a.from)), set("authority.to", encodeCertificates(a.to)))
	}
	for _, user := range slices.Sorted(maps.Keys(c.oldPasswords)) {
		f = append(f, set(oldPasswordPrefix+user, c.oldPasswords[user]))
	}
	var order []int
	for _, n := range c.Nodes {
		order = append(order, n.ID)
	}
	f = append(f, section("When a node has left the cluster, run gregor init --remove."),
		set("nodes", human.Join(order, ",")))
	for _, n := range c.Nodes {
		prefix := fmt.Sprintf("node.%d.", n.ID)
		f = append(f, set(prefix+"name", n.Name()), set(prefix+"roles", n.Roles), set(prefix+"rack", n.Rack))
		if n.External != "" {
			f = append(f, set(prefix+"external", n.External))
		}
	}
	return f.text()
}

// loadCluster returns the cluster of the request's folder, or a new one without nodes.
func loadCluster(r Request) (Cluster, error) {
	name := filepath.Join(r.Folder, ClusterFile)
	props, err := properties.ReadFile(name)
	var c Cluster
	switch isMissing := errors.Is(err, fs.ErrNotExist); {
	case isMissing && r.Recover:
		c, err = recoverCluster(r.Folder)
	case isMissing:
		c, err = newCluster(r)
	case r.Recover:
		err = fmt.Errorf("%s exists: if it is outdated or damaged, collect the nodes' files in a new directory", name)
	case err == nil:
		if c, err = parseCluster(props); err != nil {
			err = fmt.Errorf("%s is damaged: %w", name, err)
		}
	}
	usesCertificates := r.Renew || cmp.Or(r.Certificates, r.AuthorityKey, r.Rotate) != ""
	switch {
	case err != nil:
		return c, err
	case r.Insecure && c.Secure:
		return c, human.Usage("%s is a secured cluster, and --insecure applies only to a new one", r.Folder)
	case usesCertificates && !c.Secure:
		return c, human.Usage("a cluster with --insecure has no certificates and no passwords")
	}
	return c, nil
}

func newCluster(r Request) (Cluster, error) {
	entries, _ := os.ReadDir(r.Folder) // writing reports a folder that cannot be used
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") && e.Name() != "lost+found" && !vfs.IsDesktopEntry(e.Name(), e.IsDir()) {
			return Cluster{}, fmt.Errorf("%s contains %s, but no %s: choose a new directory, put that file back, or --recover it",
				r.Folder, e.Name(), ClusterFile)
		}
	}
	changesCluster := r.Rotate != "" || len(r.Clients)+len(r.Remove)+len(r.External) > 0
	if r.Renew || (changesCluster && !r.namesNodes()) {
		return Cluster{}, fmt.Errorf("%s has no %s: name the directory that gregor init has written", r.Folder, ClusterFile)
	}
	id, err := ids.RandomUUID(rand.Reader)
	return Cluster{ID: id.String(), Secure: !r.Insecure, nodeLogin: nodeLogin{login: login{nodeUser, rand.Text()}},
		adminPassword: rand.Text(), metricsToken: rand.Text()}, err
}

func parseCluster(props map[string]string) (Cluster, error) {
	var missing []string
	need := func(key string) string {
		value := strings.TrimSpace(props[key])
		if value == "" {
			missing = append(missing, key)
		}
		return value
	}
	c := Cluster{ID: need("cluster.id"), Secure: need("secure") != "false"}
	if c.Secure {
		c.nodeLogin.login = login{cmp.Or(strings.TrimSpace(props["node.user"]), nodeUser), need("node.password")}
		c.adminPassword, c.metricsToken = need("admin.password"), need("metrics.token")
		if err := c.parseRotations(props); err != nil {
			return c, err
		}
	}
	list := func(key string) []string { return splitList(need(key)) }
	for _, text := range slices.Concat(list("used.ids"), list("nodes")) {
		if id, err := strconv.Atoi(text); err == nil && !slices.Contains(c.usedIDs, id) {
			c.usedIDs = append(c.usedIDs, id)
		}
	}
	for _, id := range list("nodes") {
		prefix := "node." + id + "."
		n, err := parseNode(need(prefix+"name"), need(prefix+"roles"))
		if err == nil {
			n.ID, err = strconv.Atoi(id)
		}
		if err != nil || !slices.Contains([]string{brokerRole, controllerRole, bothRoles}, n.Roles) {
			return c, fmt.Errorf("node %s needs a valid id, name and roles", id)
		}
		n.Rack = strings.TrimSpace(props[prefix+"rack"])
		n.External = strings.TrimSpace(props[prefix+"external"])
		c.Nodes = append(c.Nodes, n)
	}
	if len(missing) > 0 {
		return c, fmt.Errorf("it is missing %s", strings.Join(missing, ", "))
	}
	return c, nil
}

func (c *Cluster) parseRotations(props map[string]string) (err error) {
	number := func(key string, limit int) int {
		n, invalid := strconv.Atoi(cmp.Or(strings.TrimSpace(props[key]), "0"))
		if invalid != nil || n < 0 || n > limit {
			err = fmt.Errorf("%s is not a number from 0 to %d", key, limit)
		}
		return n
	}
	c.oldPasswords = map[string]string{}
	for key, password := range props {
		if user, isPassword := strings.CutPrefix(key, oldPasswordPrefix); isPassword {
			c.oldPasswords[user] = password
		}
	}
	c.nodeLogin.second = strings.TrimSpace(props["node.password.second"])
	c.nodeLogin.revision = number("node.password.revision", math.MaxInt32)
	c.nodeLogin.step = Step(number("node.password.step", int(DropOld)))
	if step := Step(number("authority.step", int(DropOld))); step != Complete {
		var from, to keyStore
		err = cmp.Or(err, from.addPEM("authority.from", []byte(props["authority.from"])),
			to.addPEM("authority.to", []byte(props["authority.to"])))
		c.authorityChange = authorityChange{step, from.chain, to.chain}
	}
	return err
}
