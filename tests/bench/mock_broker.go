package main

import (
	"bytes"
	"context"
	"hash/fnv"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// mockInterval is the pause between two heartbeats, and the longest wait of a fetch, with the files of gregor init.
const mockInterval = 250 * time.Millisecond

// mockBroker sends a controller the heartbeats and metadata fetches of a broker.
type mockBroker struct {
	id             ids.NodeID
	epoch          int64
	known          uint64 // see extensions.HealthReport
	beats, fetches *conn.Client
	unreachable    atomic.Pointer[map[ids.NodeID]int64]

	offset, answered atomic.Int64
	impaired         atomic.Int64 // the number of brokers in the latest answer
}

// register opens connections that end with ctx.
func (m *mockBroker) register(ctx context.Context, address string) (err error) {
	dial := func(ctx context.Context) (net.Conn, error) { return conn.TCP(ctx, address) }
	for _, c := range []**conn.Client{&m.beats, &m.fetches} {
		if *c, err = conn.DialNode(ctx, dial, "mock"); err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { (*c).Close() })
	}
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version, req.BrokerID, req.ClusterID, req.Rack = 4, int32(m.id), node.ClusterID, new(zoneOf(int(m.id)))
	req.IncarnationID = [16]byte{byte(m.id >> 8), byte(m.id)}
	req.LogDirs = [][16]byte{req.IncarnationID}
	open := netip.MustParseAddrPort(address) // the controller goes on probing a broker until one of its ports accepts
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "MOCK", Host: open.Addr().String(), Port: open.Port()}}
	session := image.VersionRange{Feature: extensions.SessionFeature, Max: 2000}
	for _, f := range append(image.RegisteredFeatures(""), session) {
		req.Features = append(req.Features,
			kmsg.BrokerRegistrationRequestFeature{Name: f.Feature, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	resp, err := m.beats.Do(ctx, req)
	if err != nil {
		return err
	}
	answer := resp.(*kmsg.BrokerRegistrationResponse)
	m.epoch = answer.BrokerEpoch
	return kerr.ErrorForCode(answer.ErrorCode)
}

func (m *mockBroker) sendHeartbeats(ctx context.Context) error {
	for sleep.For(ctx, mockInterval) {
		req := kmsg.NewPtrBrokerHeartbeatRequest()
		req.Version, req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = 1, int32(m.id), m.epoch, m.offset.Load()
		report := extensions.HealthReport{IntervalMs: mockInterval.Milliseconds(), Checked: m.offset.Load()}
		report.Known = m.known
		if others := m.unreachable.Load(); others != nil {
			report.Unreachable = *others
		}
		extensions.HealthTag.Set(&req.UnknownTags, report)
		resp, err := m.beats.Do(ctx, req)
		if err != nil {
			return err
		}
		answer := resp.(*kmsg.BrokerHeartbeatResponse)
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return err
		}
		m.readImpaired(&answer.UnknownTags)
		if !answer.IsFenced {
			m.answered.Add(1)
		}
	}
	return nil
}

// readImpaired does not decode the list, because hundreds of mocks would take the controller's cores for that.
func (m *mockBroker) readImpaired(tags *kmsg.Tags) {
	var list []byte
	tags.Each(func(number uint32, value []byte) {
		if number == extensions.ImpairmentsTag.Number() {
			list = value
		}
	})
	if !bytes.Contains(list, []byte("unchanged")) {
		digest := fnv.New64a()
		digest.Write(list)
		m.known = digest.Sum64()
		m.impaired.Store(int64(bytes.Count(list, []byte("broker"))))
	}
}

// fetchMetadata follows the log of a controller that stays in one epoch.
func (m *mockBroker) fetchMetadata(ctx context.Context, epoch int32) error {
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.FetchOffset = epoch, epoch, m.epoch+1
	for {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.ClusterID, req.ReplicaState.ID = 18, new(node.ClusterID), int32(m.id)
		req.MaxWaitMillis, req.MaxBytes = int32(mockInterval.Milliseconds()), 8<<20
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: [16]byte{15: 1}, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := m.fetches.Do(ctx, req)
		if err != nil {
			return err
		}
		answer := resp.(*kmsg.FetchResponse)
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return err
		}
		got := answer.Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
			return err
		}
		for b, rest, err := batch.Next(got.RecordBatches); err == nil; b, rest, err = batch.Next(rest) {
			p.FetchOffset = int64(b.LastOffset()) + 1
		}
		p.HighWatermark = got.HighWatermark
		m.offset.Store(min(p.FetchOffset, p.HighWatermark) - 1)
	}
}
