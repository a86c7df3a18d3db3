package follower

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestBrokersShareTheFetchersOfTheMachine(t *testing.T) {
	w := newWorld(t)
	defer w.m.Close()
	w.fetchers.ofMachine = 16
	w.fetchers.DialBroker = func(context.Context, ids.NodeID) (replica.Peer, error) {
		return nil, errors.ErrUnsupported
	}
	const partitions = 100
	w.create("t", 1, partitions, 2, 1)
	want := func(fetchers int) {
		t.Helper()
		s := w.fetchers
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.loops) != fetchers || len(s.assignments) != partitions {
			t.Errorf("%d fetchers have %d partitions, want %d fetchers", len(s.loops), len(s.assignments), fetchers)
		}
	}
	register := func(brokers ids.NodeID) {
		for id := ids.NodeID(w.img.Cluster.Brokers()) + 1; id <= brokers; id++ {
			w.apply(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 7, Fenced: id == 3})
		}
	}
	register(3)
	want(8)
	register(150)
	want(1)
	w.m.SetBroker(w.fetchers.Config().Overlay(map[string]string{"num.replica.fetchers": "2"}))
	want(2)
}

func TestFetchersPerLeader(t *testing.T) {
	unset := newWorld(t).fetchers.Config()
	one := unset.Overlay(map[string]string{"num.replica.fetchers": "1"})
	got := []uint32{
		fetchersPerLeader(one, 16, 3, 1), fetchersPerLeader(unset, 16, 3, 4), fetchersPerLeader(unset, 16, 6, 1),
		fetchersPerLeader(unset, 16, 1, 1), fetchersPerLeader(unset, 0, 3, 1),
	}
	if want := []uint32{1, 2, 4, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestFetchersLeaveRoomInLimitsOfConnections(t *testing.T) {
	unset := newWorld(t).fetchers.Config()
	for _, x := range []struct {
		key, value string
		want       uint32
	}{{"max.connections.per.ip", "10", 1}, {"max.connections.per.ip", "64", 4}, {"max.connections.per.ip", "1000", 8}, {"max.connections", "64", 2}} {
		if got := fetchersPerLeader(unset.Overlay(map[string]string{x.key: x.value}), 16, 3, 1); got != x.want {
			t.Errorf("%+v: %d fetchers", x, got)
		}
	}
}

func TestPartitionsOfOneLeaderUseAllFetchers(t *testing.T) {
	const fetchers, each = 6, 20
	for brokers := int32(2); brokers <= 12; brokers++ {
		var counts [fetchers]int
		for i := range int32(fetchers * each) {
			counts[fetcherIndex("t", i*brokers, fetchers)]++
		}
		if slices.Max(counts[:]) > each*5/4 {
			t.Errorf("%d brokers: %v", brokers, counts)
		}
	}
}

func TestLoadOfAFetcherCoversRecentTime(t *testing.T) {
	var l fetcherLoad
	now := time.Now()
	l.begin(now)
	l.add(loadPeriod / 4)
	for _, want := range []float64{0.25, 0} {
		now = now.Add(loadPeriod)
		if got := l.share(now); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
}
