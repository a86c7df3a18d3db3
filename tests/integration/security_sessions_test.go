package integration

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestPasswordsOfAControllerChangeAtRunTime: a changed sasl.jaas.config also applies to later logins on a
// node that is only a controller.
func TestPasswordsOfAControllerChangeAtRunTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Format: rig.LoginUsers}, rig.WithLogins(nil))
		logIn := func(user string) (*rig.Session, error) {
			s := rig.OpenSession(t, ctrl.Controller())
			_, err := s.LogIn(sasl.Plain, sasl.NewPlainClient(user, user+"-secret"))
			return s, err
		}
		admin, err := logIn("node")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := logIn("carol"); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Fatalf("carol can log in at the start: %v", err)
		}
		users := rig.PlainModule + `username="node" password="node-secret" user_node="node-secret" user_carol="carol-secret";`
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		set.Version = 1
		set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "100",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "listener.name.controller.plain.sasl.jaas.config", Value: &users}}}}
		ctx := rig.Context(t)
		if err := rig.Poll(ctx, "the controller is active and changes its configuration", func() (bool, error) {
			resp, err := admin.Do(ctx, set)
			return err == nil && resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0, err
		}); err != nil {
			t.Fatal(err)
		}
		if err := rig.Poll(ctx, "carol can log in", func() (bool, error) { _, err := logIn("carol"); return err == nil, nil }); err != nil {
			t.Fatal(err)
		}
	})
}
