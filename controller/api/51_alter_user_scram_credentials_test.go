package api

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// deciding implements Active for an active controller that writes nothing.
type deciding struct {
	elsewhere
	img *image.Image
}

func (d *deciding) Do(cmd active.Command, _ time.Duration, reply active.Reply) {
	decision, err := cmd(&decide.Env{Image: d.img})
	reply(decision.Reply, err)
}

func TestOnlyTheNodesCreateAUserWithTheirName(t *testing.T) {
	rules, err := authz.New("User:node", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		sender, user string
		rules        *authz.Rules
		exists       bool
		want         error
	}{
		{sender: "admin", user: "node", rules: rules, want: kerr.PolicyViolation},
		{sender: "admin", user: "other", rules: rules},
		{sender: "admin", user: "node", rules: rules, exists: true},
		{sender: "admin", user: "node"},
		{sender: "node", user: "node", rules: rules},
		{sender: "ANONYMOUS", user: "node", rules: rules},
	} {
		stored := []records.Record{&records.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: int16(image.DefaultMetadataVersion)}}
		if c.exists {
			stored = append(stored, &records.UserScramCredentialRecord{Name: "node", Mechanism: image.ScramSHA256})
		}
		delta := image.NewDelta(image.Empty())
		for _, r := range stored {
			if err := delta.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		s := &Server{parts: Parts{Active: &deciding{img: delta.Apply(image.Provenance{})}, NodeUser: "node"}}
		up := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: c.user, Mechanism: image.ScramSHA512, Iterations: sasl.MinIterations}
		var resp kmsg.Response
		s.alterUserSCRAMCredentials()(&request{
			body:   &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{up}},
			client: authz.Client{Principal: principal.Principal{Type: principal.User, Name: c.sender}}, rules: c.rules,
			reply: func(r kmsg.Response) { resp = r },
		})
		if got := kerr.ErrorForCode(resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
