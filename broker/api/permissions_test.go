package api

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Two-phase commit needs a permission of its own besides WRITE (KIP-939).
func TestTwoPhaseCommitNeedsAPermission(t *testing.T) {
	rules, err := authz.New("", false)
	if err != nil {
		t.Fatal(err)
	}
	var entries []image.Change[*image.ACL]
	for i, id := range []string{"writes", "both", "both"} {
		a := &image.ACL{ID: ids.UUID{byte(i)}, ResourceType: int8(transactionType), ResourceName: id, PatternType: 3, Principal: "User:alice", Host: "*",
			Operation: int8(opWrite), Permission: 3}
		if i == 2 {
			a.Operation = int8(opTwoPhaseCommit)
		}
		entries = append(entries, image.Change[*image.ACL]{New: a})
	}
	z := &authorization{access: access{rules: rules.Apply(entries), client: authz.Client{Principal: principal.Principal{Type: principal.User, Name: "alice"}}}}
	for _, c := range []struct {
		id       string
		twoPhase bool
		refused  bool
	}{{"none", false, true}, {"writes", false, false}, {"writes", true, true}, {"both", true, false}} {
		req := &frame.InitProducerIDRequest{Enable2PC: c.twoPhase}
		req.Version, req.TransactionalID = 6, &c.id
		z.req = req
		refusal, _ := initProducerIDPermission(z).(*frame.InitProducerIDResponse)
		if (refusal != nil) != c.refused || c.refused && refusal.ErrorCode != kerr.TransactionalIDAuthorizationFailed.Code {
			t.Errorf("%+v: %+v", c, refusal)
		}
		old := kmsg.NewPtrInitProducerIDRequest()
		old.TransactionalID = &c.id
		z.req = old
		if got := initProducerIDPermission(z) != nil; got != (c.id == "none") {
			t.Errorf("version 0 of %s: refused %v", c.id, got)
		}
	}
}
