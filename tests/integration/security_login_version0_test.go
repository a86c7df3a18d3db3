package integration

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// After SaslHandshake version 0, SASL messages have no Kafka request around them. They may be larger than the buffer
// of the connection, but not larger than sasl.server.max.receive.size.
func TestLargeMessagesAfterHandshakeVersion0(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		password := strings.Repeat("0123456789", 20_000)
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"sasl.server.max.receive.size":                   "200005", // the size of ann's message
			"listener.name.plaintext.plain.sasl.jaas.config": rig.PlainModule + `user_ann="` + password + `" user_anna="` + password + `";`,
		}))
		old := kversion.Stable()
		old.SetMaxKeyVersion(kmsg.SASLHandshake.Int16(), 0)
		for user, accepted := range map[string]bool{"ann": true, "anna": false} {
			cl := rig.Client(t, srv, kgo.SASL(rig.PlainUser(user, password)), kgo.MaxVersions(old), kgo.RequestRetries(0))
			if err := cl.Ping(rig.Context(t)); (err == nil) != accepted {
				t.Errorf("%s: %v", user, err)
			}
		}
	})
}
