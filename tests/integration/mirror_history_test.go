//go:build synctests

package integration

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// After a switch, the source has a copy of the user with which the destination's nodes log in.
func TestCopyAccessKeepsTheLoginOfTheDestinationsNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
		s := &accessSites{source: startBackedUp(t, "", securedWith("app"))}
		s.from, s.to = s.source.Client, rig.Client(t, old, kgo.SASL(rig.PlainUser("admin", "admin-secret")))
		nodes := kadm.UpsertSCRAM{User: "nodes", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "secret"}
		_, err := kadm.NewClient(s.to).AlterUserSCRAMs(s.source.Ctx, nil, []kadm.UpsertSCRAM{nodes})
		rig.Must(t, err)
		time.Sleep(time.Second)
		_, _, err = transfer.CopyAccess(s.source.Ctx, s.to, s.from, transfer.AccessOptions{Execute: true, Login: "admin",
			History: transfer.NewAccessHistory(s.from), Source: "old"})
		rig.Must(t, err)
		s.source.run("acl remove User:app --topic t", 0, ``)
		o := s.revoking()
		s.want(o, `add the user app`, ``)
		s.source.run("user delete nodes", 0, ``)
		s.source.run("user delete app", 0, ``)
		s.want(o, `remove the user app`, ``)
	})
}

func TestCopyAccessRevokesWhileItsHistoryIsUnavailable(t *testing.T) {
	for name, replicas := range map[string][]int32{"too few replicas": {1, 3}, "no leader": {3}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				three := securedWith()
				three.Nodes = 3
				s := startAccessSites(t, securedWith("app"), three)
				s.destination.CreateTopic(transfer.AccessHistoryTopic, map[string]string{"min.insync.replicas": "2"}, replicas)
				o := s.revoking()
				s.want(o, `(add the .*\n?){2}`, ``)
				s.destination.Stop(3)
				s.source.run("user delete app", 0, ``)
				s.source.setPassword("new", "secret")
				time.Sleep(30 * time.Second)
				ctx, cancel := context.WithTimeout(s.source.Ctx, 15*time.Second)
				defer cancel()
				changes, _, err := transfer.CopyAccess(ctx, s.from, s.to, o)
				if got := strings.Join(changes, ", "); got != "remove the user app" { // no later mirror could revoke the new user
					t.Errorf("changes: %s", got)
				}
				if err == nil || !strings.Contains(err.Error(), transfer.AccessHistoryTopic) {
					t.Errorf("error: %v", err)
				}
			})
		})
	}
}

// A closed copy of another cluster's history would reject the destination's own.
func TestMirrorDoesNotCopyTheHistoryOfAccess(t *testing.T) {
	if (mirror.Selection{Names: []string{transfer.AccessHistoryTopic}}).Has(transfer.AccessHistoryTopic) {
		t.Error("the history is chosen")
	}
}

// The history is created with its first fact, which a source without users and ACLs never has.
func TestCopyAccessAsksForNoMissingTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, withTopicT(), withTopicT())
		s.want(s.revoking(), ``, ``)
		if strings.Contains(s.destination.LogText(), transfer.AccessHistoryTopic) {
			t.Error("the destination has rejected a request for the history")
		}
	})
}
