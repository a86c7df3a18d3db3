package image

import (
	"bytes"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Security protocols in registrations.
const (
	Plaintext     int16 = 0
	SSL           int16 = 1
	SASLPlaintext int16 = 2
	SASLSSL       int16 = 3
)

// Endpoint is an advertised listener.
type Endpoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// VersionRange is the range of levels of a feature that a node supports, including both
// bounds.
type VersionRange struct {
	Feature  string
	Min, Max int16
}

// Contains reports whether the given level is in the range.
func (r VersionRange) Contains(level int16) bool { return r.Min <= level && level <= r.Max }

// Broker is the registration of a broker.
type Broker struct {
	ID ids.NodeID
	// Epoch is the offset of the record with which the broker's current process registered first.
	Epoch int64
	// Incarnation is a random id of the broker's current process.
	Incarnation ids.UUID
	Endpoints   []Endpoint     // in the order of the registration
	Features    []VersionRange // sorted by name
	Rack        *string        // nil for none
	// Fenced brokers lead no partition, are in no ISR, and are hidden from clients.
	Fenced               bool
	InControlledShutdown bool
	// Directories are the online log directories, sorted (KIP-858).
	Directories []ids.DirectoryID
	// CordonedDirs get no new replicas (KIP-1066). Nil means that the broker has not reported
	// them.
	CordonedDirs []ids.DirectoryID
}

// Endpoint returns the advertised endpoint of a listener.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	for _, e := range b.Endpoints {
		if e.Name == listener {
			return e, true
		}
	}
	return Endpoint{}, false
}

// Active reports whether the broker may lead partitions and join ISRs.
func (b *Broker) Active() bool { return !b.Fenced && !b.InControlledShutdown }

// DirectoryOnline reports whether dir is a log directory of the broker that has not failed (KIP-858). An
// unassigned directory counts as online.
func (b *Broker) DirectoryOnline(dir ids.DirectoryID) bool {
	switch {
	case dir == ids.LostDir:
		return false
	case dir == ids.UnassignedDir, dir == ids.MigratingDir, len(b.Directories) == 0:
		return true
	}
	return slices.Contains(b.Directories, dir)
}

// Controller is the registration of a controller (KIP-919).
type Controller struct {
	ID               ids.NodeID
	Incarnation      ids.UUID
	ZKMigrationReady bool
	Endpoints        []Endpoint
	Features         []VersionRange
}

// Registration returns the argument of extensions.Supports.
func (b *Broker) Registration() extensions.Registration {
	return registration(b.Incarnation, b.Features)
}

// Registration returns the argument of extensions.Supports.
func (c *Controller) Registration() extensions.Registration {
	return registration(c.Incarnation, c.Features)
}

func registration(incarnation ids.UUID, features []VersionRange) extensions.Registration {
	names := make([]string, len(features))
	for i, f := range features {
		names[i] = f.Feature
	}
	return extensions.Registration{Incarnation: incarnation, Features: names}
}

// Cluster holds the registered nodes. The zero value is empty.
type Cluster struct {
	brokers     sortedmap.Map[ids.NodeID, *Broker]
	controllers sortedmap.Map[ids.NodeID, *Controller]
}

// Broker returns the registration of a broker, or nil.
func (c *Cluster) Broker(id ids.NodeID) *Broker {
	b, _ := sortedmap.Read(c.brokers).Get(id)
	return b
}

// Controller returns the registration of a controller, or nil.
func (c *Cluster) Controller(id ids.NodeID) *Controller {
	b, _ := sortedmap.Read(c.controllers).Get(id)
	return b
}

// EachBroker calls f for all registered brokers, including fenced ones, sorted by id, until f
// returns false.
func (c *Cluster) EachBroker(f func(*Broker) bool) {
	sortedmap.Read(c.brokers).Scan(func(_ ids.NodeID, b *Broker) bool { return f(b) })
}

// EachController calls f for all registered controllers, sorted by id, until f returns false.
func (c *Cluster) EachController(f func(*Controller) bool) {
	sortedmap.Read(c.controllers).Scan(func(_ ids.NodeID, b *Controller) bool { return f(b) })
}

// Brokers returns the number of registered brokers.
func (c *Cluster) Brokers() int { return sortedmap.Read(c.brokers).Len() }

// Controllers returns the number of registered controllers.
func (c *Cluster) Controllers() int { return sortedmap.Read(c.controllers).Len() }

// IsEmpty reports whether no node is registered.
func (c *Cluster) IsEmpty() bool { return c.Brokers() == 0 && c.Controllers() == 0 }

func rangesOf(features []records.BrokerFeature) []VersionRange {
	out := make([]VersionRange, len(features))
	for i, f := range features {
		out[i] = VersionRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Feature < out[j].Feature })
	return out
}

func (d *Delta) registerBroker(r *records.RegisterBrokerRecord) error {
	b := &Broker{
		ID: r.BrokerID, Epoch: r.BrokerEpoch, Incarnation: r.IncarnationID, Features: rangesOf(r.Features),
		Rack: r.Rack, Fenced: r.Fenced, InControlledShutdown: r.InControlledShutdown,
		Directories: sortedDirs(r.LogDirs), CordonedDirs: r.CordonedLogDirs,
	}
	for _, e := range r.EndPoints {
		b.Endpoints = append(b.Endpoints, Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol})
	}
	d.brokers.set(b.ID, b)
	return nil
}

func sortedDirs(dirs []ids.DirectoryID) []ids.DirectoryID {
	out := slices.Clone(dirs)
	slices.SortFunc(out, func(a, b ids.DirectoryID) int { return bytes.Compare(a[:], b[:]) })
	return out
}

// registered returns the registration of a broker. It returns an error if the registration does not
// have the given epoch. The caller takes the epoch from a metadata record, so the error means that
// this record contradicts the log.
func (d *Delta) registered(id ids.NodeID, epoch int64) (*Broker, error) {
	b, ok := d.brokers.get(id)
	if !ok {
		return nil, replayErrorf("broker %d is not registered", id)
	}
	if b.Epoch != epoch {
		return nil, replayErrorf("broker %d has epoch %d, not %d", id, b.Epoch, epoch)
	}
	return b, nil
}

func (d *Delta) unregisterBroker(r *records.UnregisterBrokerRecord) error {
	if _, err := d.registered(r.BrokerID, r.BrokerEpoch); err != nil {
		return err
	}
	d.brokers.remove(r.BrokerID)
	return nil
}

func (d *Delta) fence(id ids.NodeID, epoch int64, fenced bool) error {
	b, err := d.registered(id, epoch)
	if err != nil {
		return err
	}
	n := *b
	n.Fenced = fenced
	d.brokers.set(id, &n)
	return nil
}

func (d *Delta) changeRegistration(r *records.BrokerRegistrationChangeRecord) error {
	b, err := d.registered(r.BrokerID, r.BrokerEpoch)
	if err != nil {
		return err
	}
	if r.Fenced < -1 || r.Fenced > 1 || r.InControlledShutdown < 0 || r.InControlledShutdown > 1 {
		return replayErrorf("broker %d: fenced %d, controlled shutdown %d", r.BrokerID, r.Fenced, r.InControlledShutdown)
	}
	n := *b
	if r.Fenced != 0 {
		n.Fenced = r.Fenced > 0
	}
	if r.InControlledShutdown == 1 {
		n.InControlledShutdown = true
	}
	if len(r.LogDirs) > 0 {
		n.Directories = sortedDirs(r.LogDirs)
	}
	if r.CordonedLogDirs != nil {
		n.CordonedDirs = r.CordonedLogDirs
	}
	d.brokers.set(b.ID, &n)
	return nil
}

func (d *Delta) registerController(r *records.RegisterControllerRecord) error {
	c := &Controller{ID: r.ControllerID, Incarnation: r.IncarnationID, ZKMigrationReady: r.ZKMigrationReady}
	for _, e := range r.EndPoints {
		c.Endpoints = append(c.Endpoints, Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol})
	}
	for _, f := range r.Features {
		c.Features = append(c.Features, VersionRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion})
	}
	sort.Slice(c.Features, func(i, j int) bool { return c.Features[i].Feature < c.Features[j].Feature })
	d.controllers.set(c.ID, c)
	return nil
}

func (d *Delta) unregisterController(r *records.UnregisterControllerRecord) error {
	if _, ok := d.controllers.get(r.ControllerID); !ok {
		return replayErrorf("controller %d is not registered", r.ControllerID)
	}
	d.controllers.remove(r.ControllerID)
	return nil
}
