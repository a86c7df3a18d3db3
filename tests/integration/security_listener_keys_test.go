package integration

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/rig"
)

// As Kafka does, a node starts with an invalid key of a listener that it does not have. This listener is never opened.
func TestInvalidKeyOfAnotherListener(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const key = "listener.name.extra.max.connections"
		srv := rig.StartNode(t, map[string]string{key: "few", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT"})
		rig.LoggedOnce(t, srv, key)
		adm := kadm.NewClient(rig.Client(t, srv))
		if described, err := adm.DescribeBrokerConfigs(rig.Context(t), 1); err != nil || described[0].Err != nil {
			t.Error(described, err)
		}
		add := "listeners=PLAINTEXT://" + srv.Addr() + ",CONTROLLER://" + srv.Controller() + ",EXTRA://127.0.0.1:0"
		if err := rig.SetBrokerConfigs(t, adm, add); !errors.Is(err, kerr.InvalidRequest) || !strings.Contains(err.Error(), key) {
			t.Errorf("the listener is added with the invalid key: %v", err)
		}
		if err := rig.SetBrokerConfigs(t, adm, add, key+"=5"); err != nil {
			t.Errorf("the listener is added with a valid key: %v", err)
		}

		// The dynamic configuration now has the listener, and server.properties gets another invalid key for it.
		rig.Stop(t, srv)
		if err := srv.Start("listener.name.extra.ssl.client.auth=requird"); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the refusal of the listener", func() bool { return strings.Contains(srv.Output(), "Cannot open a listener") })

		rig.Stop(t, srv)
		for _, own := range []string{"listener.name.plaintext.max.connections", "listener.name.controller.max.connections"} {
			if err := srv.Start(own + "=few"); err == nil || !strings.Contains(err.Error(), own) {
				t.Fatalf("the node starts with an invalid %s: %v", own, err)
			}
		}
	})
}

// A dynamic change cannot give a listener an invalid value, even if the node does not have the listener.
func TestChangeToAnInvalidListenerKey(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		adm := kadm.NewClient(rig.Client(t, rig.StartNode(t, nil)))
		for _, setting := range []string{"plaintext.max.connections=few", "plaintext.ssl.client.auth=requird", "extra.max.connections=few"} {
			if err := rig.SetBrokerConfigs(t, adm, "listener.name."+setting); !errors.Is(err, kerr.InvalidRequest) {
				t.Errorf("%s: %v", setting, err)
			}
		}
	})
}
