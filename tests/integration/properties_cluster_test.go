package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// broker adds the requests of these tests to a rig.Broker.
type broker struct{ *rig.Broker }

func startBroker(t *testing.T, properties ...string) *broker {
	t.Helper()
	return &broker{rig.StartBroker(t, properties...)}
}

func ask[R kmsg.Response](b *broker, req kmsg.Request) R {
	b.T.Helper()
	return rig.Ask[R](b.Broker, req)
}
