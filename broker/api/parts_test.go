package api

import (
	"reflect"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/broker/registry"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
)

// unusedParts returns a value for each required part. A test replaces the parts that its requests need: most of the
// others panic when they are called.
func unusedParts(t testing.TB) Parts {
	static, err := configs.Resolve(kafkaProps)
	if err != nil {
		t.Fatal(err)
	}
	return Parts{
		Node: testNode, Replicas: &replica.Manager{}, Sessions: &fetchsession.Cache{}, ProducerIDs: struct{ ProducerIDs }{},
		Cluster: &Cluster{Image: image.Empty}, Config: liveconfig.New(liveconfig.Options{Node: testNode, Static: static}),
		CheckConfig: func(*configs.Values) error { return nil }, Forward: &forward.Client{}, ForwardElections: &forward.Client{},
		Topics: &forward.TopicCreator{}, InternalTopics: &forward.InternalTopics{}, Schemas: &registry.Store{},
		Loggers: &loglevels.Levels{}, Groups: struct{ Groups }{}, Transactions: struct{ Transactions }{},
		Telemetry: telemetry.New(1<<20, func() int64 { return 0 }, nil), ShareStates: struct{ ShareStates }{}, ShareGroups: &sharegroup.Service{},
		Holds:  noHolds{},
		Claims: func(_ claims.Request, done func(claims.Reply)) { done(claims.Reply{}) },
	}
}

// noHolds is for a cluster without queues.
type noHolds struct{ Holds }

func (noHolds) Local() extensions.QueueStarts               { return nil }
func (noHolds) Lacking(string, []ids.TopicID) []ids.TopicID { return nil }
func (noHolds) Want(string, ids.TopicID)                    {}

// The test finds the parts by reflection, so it fails if Parts gets a field that New does not check.
func TestMissingPartIsAnError(t *testing.T) {
	if _, err := New(unusedParts(t)); err != nil {
		t.Fatal(err)
	}
	optional := map[string]bool{"Logger": true, "Authorizer": true, "Quotas": true, "Auditor": true, "Tier": true, "Producers": true,
		"Calls": true}
	for f := range reflect.TypeFor[Parts]().Fields() {
		if kind := f.Type.Kind(); !f.IsExported() || optional[f.Name] || kind != reflect.Pointer && kind != reflect.Interface && kind != reflect.Func {
			continue
		}
		p := unusedParts(t)
		reflect.ValueOf(&p).Elem().FieldByIndex(f.Index).SetZero()
		if _, err := New(p); err == nil || !strings.HasSuffix(err.Error(), ": "+f.Name) {
			t.Errorf("without %s: %v", f.Name, err)
		}
	}
	p := unusedParts(t)
	p.Transactions = (*coord.Transactions)(nil)
	if _, err := New(p); err == nil {
		t.Error("New accepts an interface that holds a nil pointer")
	}
}
