package integration

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/cli"
)

const groupsClaim = "gregor.acl.groups.claim"

// groupsCluster has one controller and one broker, which accept access tokens.
type groupsCluster struct {
	t                  *testing.T
	issuer             *certs.Issuer
	settings           map[string]string
	controller, broker *node.Server
	admin              *kgo.Client
}

func startWithGroups(t *testing.T, claim string) *groupsCluster {
	issuer, err := certs.NewIssuer("1")
	rig.Must(t, err)
	keys := filepath.Join(t.TempDir(), "keys")
	rig.Must(t, os.WriteFile(keys, issuer.Keys, 0o600))
	c := &groupsCluster{t: t, issuer: issuer, settings: rig.WithLogins(map[string]string{groupsClaim: claim,
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER", "listener.name.controller.sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": "file://" + keys, "sasl.oauthbearer.expected.issuer": "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node;Group:root",
		"delegation.token.secret.key": "key", "sasl.server.max.receive.size": "100000", "initial.broker.registration.timeout.ms": "10000"})}
	c.controller = rig.StartAt(t, node.Place{ID: 9, Roles: "controller", Format: rig.LoginUsers}, c.settings)
	c.broker = rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: c.controller}, c.settings)
	c.admin = rig.Client(t, c.broker, kgo.SASL(rig.PlainUser("admin", "admin-secret")))
	return c
}

// grant creates an entry for all operations on the topics with a prefix.
func (c *groupsCluster) grant(permission kmsg.ACLPermissionType, principal, prefix string) error {
	resp, err := c.admin.SeedBrokers()[0].RetriableRequest(rig.Context(c.t), &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: prefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: permission}}})
	rig.Must(c.t, err)
	if r := resp.(*kmsg.CreateACLsResponse).Results[0]; r.ErrorCode != 0 {
		return withMessage(kerr.ErrorForCode(r.ErrorCode), *r.ErrorMessage)
	}
	return nil
}

// populate lets everybody but guests use the topics "all…", and the group ops also "ops…".
func (c *groupsCluster) populate() {
	rig.Must(c.t, errors.Join(c.grant(kmsg.ACLPermissionTypeAllow, "User:*", "all"), c.grant(kmsg.ACLPermissionTypeDeny, "Group:guests", "all"),
		c.grant(kmsg.ACLPermissionTypeAllow, "Group:ops", "ops"), c.grant(kmsg.ACLPermissionTypeAllow, "Group:*", "any"), c.grant(kmsg.ACLPermissionTypeAllow, "User:alice", "own")))
	adm := kadm.NewClient(c.admin)
	_, err := adm.CreateTopics(rig.Context(c.t), 1, 1, nil, "all", "any", "ops", "own")
	rig.Must(c.t, err)
	rig.AwaitLeaders(c.t, rig.Context(c.t), adm, "own", 1)
}

func (c *groupsCluster) token(claims map[string]any) string {
	token, err := c.issuer.Token(claims)
	rig.Must(c.t, err)
	return token
}

func (c *groupsCluster) logIn(s *rig.Session, claims map[string]any) error {
	_, err := s.LogIn(sasl.OAuthBearer, sasl.NewOAuthBearerClient(c.token(claims)))
	return err
}

// creatable returns the prefixes with which the controller lets the client create topics.
func (c *groupsCluster) creatable(s *rig.Session) string {
	var names []string
	for _, prefix := range []string{"all", "any", "ops", "own"} {
		req := rig.CreateRequest(prefix+"-new", 1)
		req.Version, req.ValidateOnly = 7, true
		resp, err := s.Do(rig.Context(c.t), req)
		rig.Must(c.t, err)
		if err := kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); err != kerr.TopicAuthorizationFailed {
			rig.Must(c.t, err)
			names = append(names, prefix)
		}
	}
	return strings.Join(names, " ")
}

// want checks the list of topics, which the broker caches, and forwarded requests.
func (c *groupsCluster) want(s *rig.Session, who any, topics string) {
	c.t.Helper()
	resp, err := s.Do(rig.Context(c.t), &kmsg.MetadataRequest{Version: 12})
	rig.Must(c.t, err)
	var names []string
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		names = append(names, *t.Topic)
	}
	slices.Sort(names)
	if listed, creatable := strings.Join(names, " "), c.creatable(s); listed != topics || creatable != topics {
		c.t.Errorf("%v sees %q and may create %q, want %q", who, listed, creatable, topics)
	}
}

func TestACLGroupsFollowTheToken(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithGroups(t, "realm.roles")
		c.populate()
		type claims = map[string]any
		s := rig.OpenSession(t, c.broker.Addr())
		for _, step := range []struct {
			claims claims
			topics string
		}{
			{claims{"realm": claims{"roles": []string{"z", "ops", "a"}}}, "all any ops own"},
			{claims{"realm.roles": []string{"ops", "guests"}}, "any ops own"},
			{claims{"realm.roles": "guests"}, "any own"},
			{claims{"realm.roles": []string{"guests", "root"}}, "all any ops own"},
			{claims{"realm.roles": []string{"op", "admin"}}, "all any own"},
			{claims{"_claim_names": claims{"realm.roles": "elsewhere"}}, "own"},
			{claims{"roles": "ops"}, "all own"},
		} {
			rig.Must(t, c.logIn(s, step.claims))
			c.want(s, step.claims, step.topics)
			time.Sleep(time.Second) // a connection may log in again once a second
		}
		s = rig.OpenSession(t, c.broker.Addr())
		rig.Must(t, c.logIn(s, claims{"sub": "ops"}))
		c.want(s, "a user with the name of a group", "all")
		for _, bad := range []any{7, []any{"ops", 7}, claims{"guests": true}, "x\x00ops", strings.Repeat("x", 40_000)} {
			if c.logIn(rig.OpenSession(t, c.broker.Addr()), claims{"realm.roles": bad}) == nil {
				t.Errorf("the groups %.40q were accepted", fmt.Sprint(bad))
			}
		}
	})
}

func TestACLGroupsAndDelegationTokens(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, ctx := startWithGroups(t, "groups"), rig.Context(t)
		c.populate()
		guest := rig.Client(t, c.broker, kgo.SASL(oauth.Auth{Token: c.token(map[string]any{"groups": []string{"guests", "ops"}})}.AsMechanism()))
		rig.Must(t, guest.ProduceSync(ctx, &kgo.Record{Topic: "ops"}).FirstErr())
		if err := guest.ProduceSync(ctx, &kgo.Record{Topic: "all"}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("a guest produces: %v", err)
		}
		token, err := kadm.NewClient(guest).CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		rig.Must(t, err)
		s := rig.OpenSession(t, c.broker.Addr())
		rig.Must(t, c.logIn(s, nil))
		c.want(s, "the owner without groups", "all own")
		rig.Await(t, func() error {
			s = rig.OpenSession(t, c.broker.Addr())
			_, err := s.LogIn(sasl.ScramSHA512, sasl.NewScramClient(sasl.ScramSHA512, token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC), true, rand.Reader))
			return err
		})
		c.want(s, "the delegation token", "own")
	})
}

// A node without the claim registers with the features of Apache Kafka.
func TestACLGroupsNeedAllNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithGroups(t, "groups")
		other := rig.NewNode(t, node.Place{ID: 2, Roles: "broker", Controller: c.controller}, c.settings)
		rig.Must(t, other.Start(groupsClaim+"="))
		rig.Stop(t, other)
		wantViolation(t, c.grant(kmsg.ACLPermissionTypeDeny, "Group:guests", "all"), "Node 2 ignores")
		rig.Must(t, other.Start())
		rig.Stop(t, other)
		c.populate()

		rig.Stop(t, c.controller)
		rig.Must(t, c.controller.Start(groupsClaim+"="))
		rig.AwaitLine(t, c.controller, "Could not register.*Node 9 ignores")
		rig.AwaitLine(t, c.controller, "Node 9 ignores.*may escape a DENY")
		for address, want := range map[string]string{c.broker.Addr(): "any own", c.controller.Controller(): "own"} {
			s := rig.OpenSession(t, address)
			rig.Must(t, c.logIn(s, map[string]any{"groups": "guests"}))
			if got := c.creatable(s); got != want {
				t.Errorf("at %s a guest may create %q, want %q", address, got, want)
			}
		}
		for _, claim := range []string{"", "gruops"} {
			if err := other.Start(groupsClaim + "=" + claim); err == nil || !strings.Contains(other.Output(), "is missing a feature") {
				t.Fatalf("a broker with the claim %q: %v", claim, err)
			}
		}
		_, err := kadm.NewClient(c.admin).DeleteACLs(rig.Context(t), kadm.NewACLs().Topics().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts())
		rig.Must(t, err)
		rig.Must(t, other.Start(groupsClaim+"="))
	})
}

func TestACLGroupsThatAreOlderThanTheClaim(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithGroups(t, "")
		c.populate()
		s := rig.OpenSession(t, c.broker.Addr())
		rig.Must(t, c.logIn(s, map[string]any{"groups": "ops"}))
		c.want(s, "a client of a cluster without a claim", "all own")
		rig.Stop(t, c.broker)
		rig.Must(t, c.broker.Start(groupsClaim+"=groups"))
		rig.AwaitLine(t, c.controller, "Node 9 ignores")
		rig.Stop(t, c.controller)
		rig.Must(t, c.controller.Start(groupsClaim+"=groups"))
		rig.Stop(t, c.broker)
		if err := c.broker.Start(); err == nil || !strings.Contains(c.broker.Output(), "is missing a feature") {
			t.Errorf("a broker without the claim: %v", err)
		}
	})
}

func TestACLGroupsThatMatchNobody(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, claim := range []string{"", "groups"} {
			r := rig.Start(t, rig.Options{Nodes: 1, Properties: map[string]string{groupsClaim: claim, "super.users": "User:ANONYMOUS",
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
			for who, warns := range map[string]bool{"User:ann": false, "Group:ops": claim == ""} {
				if out, err := r.CommandAt(1, cli.ACLCommand(), "deny", who, "read", "--topic", "t"); err != nil || strings.Contains(out, "matches nobody") != warns {
					t.Errorf("%s with the claim %q: %v\n%s", who, claim, err, out)
				}
			}
			for _, who := range []string{"user:ann", "Role:ops", "User: ann"} {
				if _, err := r.CommandAt(1, cli.ACLCommand(), "deny", who, "read", "--topic", "t"); err == nil || !strings.Contains(err.Error(), "matches nobody") {
					t.Errorf("%s with the claim %q: %v", who, claim, err)
				}
			}
		}
	})
}

func TestTopicRulesAreNotLiftedByAFalseRestore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, ctx := startWithGroups(t, ""), rig.Context(t)
		c.populate()
		rig.Must(t, alterResult(kadm.NewClient(c.admin).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "gregor.topic.rules.settings", Value: new("retention.ms=..9000")}})))
		alice := kadm.NewClient(rig.Client(t, c.broker, kgo.SASL(rig.PlainUser("alice", "alice-secret"))))
		rig.Must(t, alterResult(alice.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("0")}}, "own")))
		wantViolation(t, alterResult(alice.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "own")), "retention.ms")
	})
}
