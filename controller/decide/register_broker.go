package decide

import (
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RegisterBroker registers a broker. A new process starts fenced, and its epoch is the offset of the
// registration. If an earlier process of the broker was registered, RegisterBroker also removes the
// broker from all ISRs, if possible in the same batch.
func RegisterBroker(e *Env, req *kmsg.BrokerRegistrationRequest) (Decision, error) {
	existing := e.Image.Cluster.Broker(ids.NodeID(req.BrokerID))
	if err := e.checkRegistration(req, existing); err != nil {
		return Decision{}, err
	}
	rec := registration(req)
	if e.mv().SupportsDirectories() {
		for _, dir := range req.LogDirs {
			rec.LogDirs = append(rec.LogDirs, dir)
		}
	}
	d := Decision{Atomic: true}
	resp := req.ResponseKind().(*kmsg.BrokerRegistrationResponse)
	again := existing != nil && existing.Incarnation == ids.UUID(req.IncarnationID)
	if again {
		rec.BrokerEpoch, rec.Fenced, rec.InControlledShutdown = existing.Epoch, existing.Fenced, existing.InControlledShutdown
	} else {
		rec.BrokerEpoch, rec.Fenced = int64(e.NextOffset), true
		clean := req.Version >= 3 && existing != nil && req.PreviousBrokerEpoch == existing.Epoch
		if !clean && req.Version >= 3 && req.PreviousBrokerEpoch >= 0 {
			extensions.OutdatedDisksTag.Set(&resp.UnknownTags)
		}
		e.removeFromISRs(&d, rec.BrokerID, clean)
		d.Orderly, d.Warning = clean, ignoredSettingsWarning(e.Image.Configs, req)
		// If the broker led very many partitions, the records do not fit into one batch. Then the decision
		// cannot be atomic.
		d.Atomic = len(d.Records) < MaxRecords
	}
	d.add(rec, e.mv().RegisterBrokerVersion())
	d.Session = &SessionUpdate{Broker: rec.BrokerID, Epoch: rec.BrokerEpoch, Registered: true, NewIncarnation: !again, Fenced: rec.Fenced,
		Incarnation: req.IncarnationID}
	resp.BrokerEpoch = rec.BrokerEpoch
	d.Reply = resp
	return d, nil
}

func registration(req *kmsg.BrokerRegistrationRequest) *records.RegisterBrokerRecord {
	rec := &records.RegisterBrokerRecord{BrokerID: ids.NodeID(req.BrokerID), IncarnationID: req.IncarnationID, Rack: req.Rack}
	for _, l := range req.Listeners {
		rec.EndPoints = append(rec.EndPoints, records.BrokerEndpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	for _, f := range req.Features {
		rec.Features = append(rec.Features, records.BrokerFeature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
	}
	return rec
}

func (e *Env) checkRegistration(req *kmsg.BrokerRegistrationRequest, existing *image.Broker) *Error {
	if req.ClusterID != e.ClusterID {
		return errorf(kerr.InconsistentClusterID, "Expected cluster ID %s, but got cluster ID %s", e.ClusterID, req.ClusterID)
	}
	if existing != nil && existing.Incarnation != ids.UUID(req.IncarnationID) && e.mayBeAlive(existing, req.LogDirs) {
		return errorf(kerr.DuplicateBrokerRegistration, "Another broker is registered with that broker id. If the broker was recently restarted this should self-resolve once the heartbeat manager expires the broker's session.")
	}
	if req.IsMigratingZkBroker {
		return errorf(kerr.BrokerIDNotRegistered, "Controller does not support registering ZK brokers.")
	}
	if e.mv().SupportsDirectories() {
		if err := e.checkDirectories(req); err != nil {
			return err
		}
	}
	for _, l := range req.Listeners {
		if err := checkProtocol(l.Name, l.SecurityProtocol); err != nil {
			return err
		}
	}
	return e.checkSupport(req)
}

// checkProtocol refuses a listener with an unknown security protocol. If the metadata contained such a
// listener, Apache Kafka's nodes would stop when they read the record.
func checkProtocol(listener string, protocol int16) *Error {
	if protocol < image.Plaintext || protocol > image.SASLSSL {
		return errorf(kerr.UnknownServerError, "Unknown security protocol %d in listener %s", protocol, listener)
	}
	return nil
}

// mayBeAlive reports whether the process that registered the broker b may still run. It is called when
// another process registers with the same broker id and the log directories dirs. There are two cases
// in which the earlier process has ended:
//
//   - b is the broker of this node, but an earlier process of this node registered b. The earlier
//     process had locked the data directory. The current process holds this lock now.
//   - The new process has the log directories of b, and this controller has received no heartbeat
//     from the earlier process. This happens after the election of a new controller, which starts a
//     session for every broker without waiting for a heartbeat. The same holds if the ports of the earlier
//     process have refused connections since its last heartbeat. If the earlier process does send
//     heartbeats, it still runs, and somebody has copied its disk.
//
// A broker that has finished a controlled shutdown has no session, so a new process can register at
// once. Kafka makes the new process wait until the old session expires.
func (e *Env) mayBeAlive(b *image.Broker, dirs [][16]byte) bool {
	earlierProcess := b.ID == e.ID && b.Incarnation != e.Incarnation
	locksReleased := sameDirectories(b.Directories, dirs) && !e.Sessions.heard(b.ID, b.Epoch)
	return !earlierProcess && !locksReleased && e.Sessions.hasSession(b, e.Now)
}

// sameDirectories reports whether both lists contain the same ids and are not empty.
func sameDirectories(a []ids.DirectoryID, b [][16]byte) bool {
	return len(a) > 0 && len(a) == len(b) && !slices.ContainsFunc(b, func(dir [16]byte) bool { return !slices.Contains(a, ids.DirectoryID(dir)) })
}

func (e *Env) checkDirectories(req *kmsg.BrokerRegistrationRequest) *Error {
	if len(req.LogDirs) == 0 {
		return errorf(kerr.InvalidRegistration, "No directories specified in request")
	}
	seen := map[[16]byte]bool{}
	for _, dir := range req.LogDirs {
		if isReservedID(dir) {
			return errorf(kerr.InvalidRegistration, "Reserved directory ID in request")
		}
		seen[dir] = true
	}
	if len(seen) != len(req.LogDirs) {
		return errorf(kerr.InvalidRegistration, "Duplicate directory ID in request")
	}
	var err *Error
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		for _, dir := range b.Directories {
			if int32(b.ID) != req.BrokerID && seen[dir] {
				err = errorf(kerr.InvalidRegistration, "Broker %d is already registered with directory %v", b.ID, dir)
			}
		}
		return err == nil
	})
	return err
}

// isReservedID() reports whether dir is one of the first 100 ids, which have special meanings.
func isReservedID(dir [16]byte) bool { return [15]byte(dir[:15]) == [15]byte{} && dir[15] < 100 }

// checkSupport checks that the broker supports every finalized feature level. A feature that is
// missing in the request counts as supported at level 0 only.
func (e *Env) checkSupport(req *kmsg.BrokerRegistrationRequest) *Error {
	named := map[string]bool{}
	for _, f := range req.Features {
		named[f.Name] = true
		if err := e.checkRange(f.Name, f.MinSupportedVersion, f.MaxSupportedVersion); err != nil {
			return err
		}
	}
	if !named[image.MetadataVersionFeature] {
		return errorf(kerr.InvalidRegistration, "Request features do not contain '%s'", image.MetadataVersionFeature)
	}
	var err *Error
	e.Image.Features.Each(func(name string, _ int16) bool {
		if !named[name] {
			err = e.checkRange(name, 0, 0)
		}
		return err == nil
	})
	if err == nil && !named[image.KRaftVersionFeature] {
		err = e.checkRange(image.KRaftVersionFeature, 0, 0)
	}
	return err
}

func (e *Env) checkRange(name string, low, high int16) *Error {
	level := e.finalized(name)
	if (image.VersionRange{Feature: name, Min: low, Max: high}).Contains(level) {
		return nil
	}
	return errorf(kerr.UnsupportedVersion, "Unable to register because the broker does not support finalized version %d of %s. The broker wants a version between %d and %d, inclusive.", level, name, low, high)
}

// finalized returns the finalized level of a feature, including kraft.version.
func (e *Env) finalized(name string) int16 {
	if name == image.KRaftVersionFeature {
		return e.KRaftVersion
	}
	return e.Image.Features.Level(name)
}

// UnregisterBroker removes a broker's registration.
func UnregisterBroker(e *Env, req *kmsg.UnregisterBrokerRequest) (Decision, error) {
	id := ids.NodeID(req.BrokerID)
	b := e.Image.Cluster.Broker(id)
	if b == nil {
		return Decision{}, errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", req.BrokerID)
	}
	d := Decision{Reply: req.ResponseKind(), Session: &SessionUpdate{Broker: id, Removed: true}}
	e.updatePartitions(&d, brokerChange{removed: id, added: ids.NoNode, uncleanShutdown: ids.NoNode}, id, func(p *image.Partition) bool {
		return inISR(id)(p) || slices.Contains(p.ELR, id)
	})
	e.removeMarkedRates(&d, id)
	// A later broker with this id would inherit the cordon, and no client can remove it through a broker that is down.
	e.setConfig(&d, image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(id))}, cordonedKey, "")
	d.add(&records.UnregisterBrokerRecord{BrokerID: id, BrokerEpoch: b.Epoch}, 0)
	return d, nil
}

// ignoredSettingsWarning returns a warning if a broker registers that ignores settings which are in use, and "" otherwise.
func ignoredSettingsWarning(all *image.Configs, req *kmsg.BrokerRegistrationRequest) string {
	id, broker := ids.NodeID(req.BrokerID), extensions.Registration{Incarnation: req.IncarnationID}
	for _, f := range req.Features {
		broker.Features = append(broker.Features, f.Name)
	}
	queues, topics := queueWarning(all, id, broker), closedTopicsWarning(all, "Broker", id, broker)
	if queues != "" && topics != "" {
		return queues + ". " + topics
	}
	return queues + topics
}
