package system

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// failingProvider is an identity provider that answers 503 while it is down.
type failingProvider struct {
	*certs.Issuer
	url    string
	down   atomic.Bool
	tokens atomic.Int32   // requests for tokens
	asked  chan time.Time // gets the times of the first of these requests
}

func newFailingProvider(t *testing.T) *failingProvider {
	issuer, err := certs.NewIssuer("1")
	if err != nil {
		t.Fatal(err)
	}
	p := &failingProvider{Issuer: issuer, asked: make(chan time.Time, 100)}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			if int(p.tokens.Add(1)) <= cap(p.asked) {
				p.asked <- time.Now()
			}
		}
		token, err := issuer.Token(nil)
		switch {
		case p.down.Load() || err != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/token":
			fmt.Fprintf(w, `{"access_token":"%s"}`, token)
		default:
			_, _ = w.Write(issuer.Keys)
		}
	}))
	t.Cleanup(s.Close)
	p.url = s.URL
	return p
}

// properties returns the settings of a node whose two listeners accept only the provider's tokens.
func (p *failingProvider) properties() map[string]string {
	out := map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "OAUTHBEARER",
		"sasl.mechanism.controller.protocol": "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": p.url, "sasl.oauthbearer.token.endpoint.url": p.url + "/token",
		"sasl.oauthbearer.expected.issuer": "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
		"sasl.oauthbearer.client.credentials.client.id": "node", "gregor.http.listener": "127.0.0.1:0",
		"gregor.http.allow.anonymous": "true",
	}
	for _, listener := range []string{"plaintext", "controller"} {
		prefix := "listener.name." + listener + ".oauthbearer."
		out[prefix+"sasl.jaas.config"] = rig.TokenModule + ";"
		out[prefix+"sasl.server.callback.handler.class"] = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
	}
	return out
}

func (p *failingProvider) login(t *testing.T) oauth.Auth {
	token, err := p.Token(nil)
	if err != nil {
		t.Fatal(err)
	}
	return oauth.Auth{Token: token}
}

// Each node has one token for each of its two logins. With these, the cluster replaces its active controller
// and replicates while the provider is down, also after a change of the configuration.
func TestClusterWorksWhileTheProviderIsDown(t *testing.T) {
	t.Parallel()
	p := newFailingProvider(t)
	nodes := rig.StartThree(t, node.Place{}, p.properties())
	rig.Until(t, "the tokens of all logins", func() bool { return p.tokens.Load() >= 6 })
	p.down.Store(true)
	ctx, login := rig.Context(t), kgo.SASL(p.login(t).AsMechanism())
	change := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.retention.ms", Value: kadm.StringPtr("1000000")}}
	if _, err := kadm.NewClient(rig.Client(t, nodes[0], login)).AlterBrokerConfigs(ctx, change); err != nil {
		t.Fatal(err)
	}
	active := -1
	rig.Until(t, "an active controller", func() bool {
		active = slices.IndexFunc(nodes, func(s *node.Server) bool {
			return rig.Metric(t, s, "kafka_controller_kafkacontroller_activecontrollercount") == "1"
		})
		return active >= 0
	})
	if _, err := nodes[active].Term(time.Minute); err != nil {
		t.Fatal(err)
	}
	cl := rig.Client(t, nodes[(active+1)%3], login)
	topics := 0
	rig.Until(t, "a new topic", func() bool {
		topics++
		return rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 2, nil, fmt.Sprint("t", topics))) == nil
	})
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: fmt.Sprint("t", topics)}).FirstErr(); err != nil {
		t.Error(err)
	}
	if n := p.tokens.Load(); n != 6 {
		t.Errorf("%d requests for tokens", n)
	}
}

// A node starts while the provider is down. Then it gets keys in the forms that real providers publish.
func TestKeysOfAProviderThatWasDown(t *testing.T) {
	t.Parallel()
	p := newFailingProvider(t)
	var set struct {
		Keys []map[string]any `json:"keys"`
	}
	if err := json.Unmarshal(p.Keys, &set); err != nil {
		t.Fatal(err)
	}
	key, forEncryption := set.Keys[0], maps.Clone(set.Keys[0])
	key["x"], key["y"], key["x5t"], key["key_ops"] = key["x"].(string)+"=", key["y"].(string)+"=", "not a thumbprint", []string{"verify"}
	forEncryption["kid"], forEncryption["key_ops"] = "second", []string{"encrypt"}
	set.Keys = append(set.Keys, forEncryption)
	p.Keys, _ = json.Marshal(set)
	p.down.Store(true)
	srv, login := rig.StartNode(t, p.properties()), p.login(t).AsMechanism()
	if rig.Ping(t, srv, login) == nil {
		t.Error("a token is accepted without keys")
	}
	p.down.Store(false)
	rig.Until(t, "a login", func() bool { return rig.Ping(t, srv, login) == nil })
	if out := srv.Output(); !strings.Contains(out, "Cannot get the keys") || strings.Count(out, `key \"second\"`) != 1 {
		t.Errorf("the log lacks the outage or the dropped key:\n%s", out)
	}
}

// Tokens live for an hour. With these settings a node asks for the next one within seconds, without a
// connection that needs it.
func TestTokenIsRenewedInTheBackground(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings map[string]string
		down     bool
		least    time.Duration
	}{
		"minimum period": {settings: map[string]string{"sasl.login.refresh.window.factor": "0", "sasl.login.refresh.window.jitter": "0",
			"sasl.login.refresh.min.period.seconds": "2"}, least: 2 * time.Second},
		"buffer":  {settings: map[string]string{"sasl.login.refresh.buffer.seconds": "3595", "sasl.login.refresh.min.period.seconds": "0"}, least: time.Second},
		"backoff": {settings: map[string]string{"sasl.login.retry.backoff.ms": "3600000", "sasl.login.retry.backoff.max.ms": "1000"}, down: true, least: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newFailingProvider(t)
			p.down.Store(c.down)
			settings := p.properties()
			maps.Copy(settings, c.settings)
			settings["listener.security.protocol.map"] = "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
			rig.StartNode(t, settings)
			rig.Until(t, "two requests", func() bool { return len(p.asked) >= 2 })
			if first, second := <-p.asked, <-p.asked; second.Sub(first) < c.least {
				t.Errorf("the second request came after %v", second.Sub(first))
			}
		})
	}
}
