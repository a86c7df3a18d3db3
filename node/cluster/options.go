package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Options describe a cluster. gregor.ClusterOptions documents the fields that it also has.
type Options struct {
	Nodes, Controllers int
	Properties         map[string]string
	NodeProperties     map[int]map[string]string
	Topics             []Topic
	Users              []User
	ACLs               []ACL
	TLS                bool
	SchemaRegistry     bool
	LogDirs            int
	InMemory           bool
	InMemoryNetwork    bool
	Dir                string
	Listen             string

	RegistryPort int // node 1 serves its registry there if the port is free; 0 = any
	Log          inprocess.Output
	Version      string
	Store        objects.Store // for tests: replaces the store that the properties name
	DiskRules    vfs.Rules     // for tests: the file system that disks in memory imitate
	OnDial       func()        // for tests: is called when a node tries to connect

	// ReserveSocket takes a real port for a listener of a network in memory, which then gets the returned address.
	// Its caller can thus relay real clients. It may be nil.
	ReserveSocket func(node int, address string) (string, error)
}

// Topic is gregor.Topic.
type Topic struct {
	Name                 string
	Partitions, Replicas int
	Configs              map[string]string
}

// User is gregor.User.
type User struct {
	Name, Password string
	Super          bool
}

// ACL is gregor.ACL.
type ACL struct {
	User, Operation, Resource, Name string
	Prefixed, Deny                  bool
}

// maxCount bounds the nodes and the log directories, so that a mistake gives an error and not an exhausted machine.
const maxCount = 1000

// normalized returns a copy with the defaults, or an error for each impossible option.
func (o Options) normalized() (Options, error) {
	var errs []error
	for name, n := range map[string]int{"Nodes": o.Nodes, "Controllers": o.Controllers, "LogDirs": o.LogDirs} {
		if n < 0 || n > maxCount {
			errs = append(errs, fmt.Errorf("%s is %d: give a number from 0 to %d", name, n, maxCount))
		}
	}
	o.Nodes, o.LogDirs = max(o.Nodes, 1), max(o.LogDirs, 1)
	if bubble.Inside() && !o.InMemoryNetwork {
		errs = append(errs, errors.New("a socket would stop the clock of the synctest bubble: set InMemoryNetwork"))
	}
	if o.InMemory && o.Dir != "" {
		errs = append(errs, errors.New("InMemory keeps nothing in Dir: set only one of them"))
	}
	o.Properties, o.NodeProperties = maps.Clone(o.Properties), maps.Clone(o.NodeProperties)
	errs = append(errs, checkProperties(o.Properties), o.checkListen(), o.checkTopics(), o.checkUsers())
	for _, id := range slices.Sorted(maps.Keys(o.NodeProperties)) {
		o.NodeProperties[id] = maps.Clone(o.NodeProperties[id])
		if id < 1 {
			errs = append(errs, fmt.Errorf("NodeProperties has node %d: nodes are numbered from 1", id))
		} else if err := checkProperties(o.NodeProperties[id]); err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", id, err))
		}
	}
	for _, a := range o.ACLs {
		_, err := a.creation()
		errs = append(errs, err)
	}
	o.Users = slices.Clone(o.Users)
	return o, errors.Join(errs...)
}

// clientAddress returns the address that a broker must have, with port 0 if any port will do.
func (o Options) clientAddress(id int) (host string, port int) {
	if o.Listen == "" {
		return loopback, 0
	}
	host, text, _ := net.SplitHostPort(o.Listen) // checkListen has refused other forms
	if port, _ = strconv.Atoi(text); port != 0 {
		port += id - 1
	}
	return host, port
}

func (o Options) checkListen() error {
	if o.Listen == "" {
		return nil
	}
	host, text, err := net.SplitHostPort(o.Listen)
	port, numErr := strconv.ParseUint(text, 10, 16)
	ip, _ := netip.ParseAddr(host)
	switch {
	case err != nil || numErr != nil:
		return fmt.Errorf("cannot listen on %q: write host:port, such as localhost:9092", o.Listen)
	case host == "" || ip.IsUnspecified():
		return fmt.Errorf("cannot listen on %q: brokers tell this address to their clients, so name one host, such as localhost", o.Listen)
	case int(port)+o.Nodes-1 > math.MaxUint16:
		return fmt.Errorf("cannot listen on %q: the ports of %d nodes would exceed 65535, so choose a lower one", o.Listen, o.Nodes)
	}
	return nil
}

func (o Options) checkTopics() error {
	seen := map[string]bool{}
	for _, t := range o.Topics {
		switch {
		case seen[t.Name]:
			return fmt.Errorf("topic %q is listed twice: remove one", t.Name)
		case t.Partitions < 0 || t.Partitions > math.MaxInt32:
			return fmt.Errorf("topic %q has %d partitions: give at least 1, or 0 for num.partitions", t.Name, t.Partitions)
		case t.Replicas < 0 || t.Replicas > o.Nodes:
			return fmt.Errorf("topic %q has %d replicas, but Nodes is %d: give 1 to %[3]d, or 0 for default.replication.factor", t.Name, t.Replicas, o.Nodes)
		}
		seen[t.Name] = true
	}
	return nil
}

func (o Options) checkUsers() error {
	seen := map[string]bool{}
	for _, u := range o.Users {
		switch {
		case u.Name == "" || u.Password == "":
			return fmt.Errorf("user %q is missing a name or a password: give both", u.Name)
		case u.Name == nodeUser:
			return fmt.Errorf("the nodes log in to each other as %q: choose another name", nodeUser)
		case seen[u.Name]:
			return fmt.Errorf("user %q is listed twice: remove one", u.Name)
		case u.Super && strings.Contains(u.Name, ";"):
			return fmt.Errorf("super user %q has a semicolon, which separates the names in super.users: choose another name", u.Name)
		}
		seen[u.Name] = true
	}
	return nil
}
