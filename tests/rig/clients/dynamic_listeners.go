package clients

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// dynamicListeners is a broker whose listeners change while it runs, and the transcript of these
// changes. Apache Kafka must give the same transcript; the tests in tests/interop check this.
//
// In the transcript and in new values, @P and @C stand for the addresses of the listeners PLAINTEXT and
// CONTROLLER, and @1 to @4 for addresses that are free at first.
type dynamicListeners struct {
	srv              *node.Server
	toWord, fromWord *strings.Replacer
	options          map[string][]kgo.Opt // how clients connect to an address
	story            []string
}

const (
	staticListeners = "listeners=PLAINTEXT://@P,CONTROLLER://@C"
	staticProtocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
)

// listenerChange is one AlterConfigs request. The field `open` has the addresses that must be open
// afterwards. The field `check` is a further check; it may be nil.
type listenerChange struct {
	what  string
	keys  []string
	open  string
	check func(*dynamicListeners, context.Context) error
}

// listenerChanges returns the requests of DynamicListeners. The argument `stores` has the properties
// of a listener with TLS. The key store at the path `renewed` has the new certificate `next` for it.
func listenerChanges(stores map[string]string, renewed string, next *certs.Identity) []listenerChange {
	three := []string{staticListeners + ",ONE://@1,TWO://@2,THREE://@3", staticProtocols + ",ONE:PLAINTEXT,TWO:SSL,THREE:SASL_PLAINTEXT",
		"listener.name.three.sasl.enabled.mechanisms=PLAIN",
		`listener.name.three.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`}
	for _, key := range slices.Sorted(maps.Keys(stores)) {
		three = append(three, "listener.name.two."+key+"="+stores[key])
	}
	return []listenerChange{
		{"add ONE without a security protocol", []string{staticListeners + ",ONE://@1"}, "@P @C", nil},
		{"add ONE", []string{staticListeners + ",ONE://@1", staticProtocols + ",ONE:PLAINTEXT", "listener.name.one.max.connections=1"}, "@P @C @1",
			func(d *dynamicListeners, _ context.Context) error { return d.limited("@1") }},
		{"change the port of ONE", []string{staticListeners + ",ONE://@2"}, "@P @C @1", nil},
		{"change the protocol of ONE", []string{staticProtocols + ",ONE:SSL"}, "@P @C @1", nil},
		{"remove the advertised listener", []string{"listeners=CONTROLLER://@C,ONE://@1"}, "@P @C @1", nil},
		{"remove the controller listener", []string{"listeners=PLAINTEXT://@P,ONE://@1"}, "@P @C @1", nil},
		{"add TWO with TLS and THREE with SASL", three, "@P @C @1 @2 @3", nil},
		{"renew the certificate of TWO", []string{"listener.name.two.ssl.keystore.location=" + renewed}, "@P @C @1 @2 @3",
			func(d *dynamicListeners, ctx context.Context) error { return d.presents(ctx, "@2", next) }},
		{"add FOUR and change the mechanisms of THREE", []string{"listener.name.three.sasl.enabled.mechanisms=SCRAM-SHA-256",
			staticListeners + ",ONE://@1,TWO://@2,THREE://@3,FOUR://@4", staticProtocols + ",ONE:PLAINTEXT,TWO:SSL,THREE:SASL_PLAINTEXT,FOUR:PLAINTEXT"}, "@P @C @1 @2 @3", nil},
		{"remove ONE and THREE", []string{staticListeners + ",TWO://@2"}, "@P @C @2", nil},
		{"add FOUR with the port of ONE", []string{staticListeners + ",TWO://@2,FOUR://@1", staticProtocols + ",TWO:SSL,FOUR:PLAINTEXT"}, "@P @C @1 @2", nil},
	}
}

// DynamicListeners adds and removes listeners of a running broker, and restarts it in the end. The
// transcript has the answers, the addresses that are open after each change, and the brokers in the
// Metadata responses there.
func DynamicListeners(ctx context.Context, srv *node.Server) ([]string, error) {
	d, err := newDynamicListeners(srv)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "gregor-listeners-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	ca, err := certs.NewCA("ca")
	if err != nil {
		return nil, err
	}
	id, err := ca.Issue("node", nil)
	if err != nil {
		return nil, err
	}
	stores, err := id.Properties(dir, "PKCS12")
	if err != nil {
		return nil, err
	}
	next, err := ca.Issue("node", nil)
	if err != nil {
		return nil, err
	}
	renewed := filepath.Join(dir, "renewed")
	if err := os.Mkdir(renewed, 0o700); err != nil {
		return nil, err
	}
	other, err := next.Properties(renewed, "PKCS12")
	if err != nil {
		return nil, err
	}
	d.options = map[string][]kgo.Opt{"@2": {loopback.WithTLS(id.Client())}, "@3": {kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism())}}
	for _, c := range listenerChanges(stores, other["ssl.keystore.location"], next) {
		err := d.change(ctx, c)
		if err == nil && c.check != nil {
			err = c.check(d, ctx)
		}
		if err != nil {
			return d.story, fmt.Errorf("%s: %w", c.what, err)
		}
	}
	if _, err := srv.Term(time.Minute); err != nil {
		return d.story, err
	}
	d.say("restart")
	if err := srv.Start(); err != nil {
		return d.story, err
	}
	return d.story, d.describe(ctx, "@P @C @1 @2")
}

// RelaxClientAuth adds a listener that requires client certificates, and then tries to make them optional. It returns the
// transcript. The argument `stores` contains the TLS properties for the identity.
func RelaxClientAuth(ctx context.Context, srv *node.Server, id *certs.Identity, stores map[string]string) ([]string, error) {
	d, err := newDynamicListeners(srv)
	if err != nil {
		return nil, err
	}
	d.options = map[string][]kgo.Opt{"@1": {loopback.WithTLS(id.Client())}}
	_, port, _ := strings.Cut(d.fromWord.Replace("@1"), ":")
	add := []string{staticListeners + ",TLS://:" + port, staticProtocols + ",TLS:SSL", "listener.name.tls.ssl.client.auth=required"}
	for key, value := range stores {
		add = append(add, "listener.name.tls."+key+"="+value)
	}
	for _, c := range []listenerChange{
		{"add a listener", add, "@P @C @1", nil},
		{"need no certificate", []string{"listener.name.tls.ssl.client.auth=requested"}, "@P @C @1", nil},
	} {
		if err := d.change(ctx, c); err != nil {
			return nil, err
		}
	}
	return d.story, nil
}

func newDynamicListeners(srv *node.Server) (*dynamicListeners, error) {
	free, err := srv.Software().On().FreePorts(4)
	if err != nil {
		return nil, err
	}
	pairs := []string{"@P", srv.Addr(), "@C", srv.Controller()}
	for i, port := range free {
		pairs = append(pairs, fmt.Sprintf("@%d", i+1), fmt.Sprintf("127.0.0.1:%d", port))
	}
	d := &dynamicListeners{srv: srv, fromWord: strings.NewReplacer(pairs...)}
	slices.Reverse(pairs)
	d.toWord = strings.NewReplacer(pairs...)
	return d, nil
}

func (d *dynamicListeners) say(format string, args ...any) {
	d.story = append(d.story, fmt.Sprintf(format, args...))
}

// change sends one request, and waits until the right addresses are open.
func (d *dynamicListeners) change(ctx context.Context, c listenerChange) error {
	cl, err := loopback.NewClient(kgo.SeedBrokers(d.srv.Addr()))
	if err != nil {
		return err
	}
	defer cl.Close()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, "1"
	for _, key := range c.keys {
		name, value, _ := strings.Cut(d.fromWord.Replace(key), "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := cl.Broker(1).Request(ctx, req)
	if err != nil {
		return err
	}
	d.say("%s: %s", c.what, code(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
	return d.describe(ctx, c.open)
}

// describe waits until the addresses in the argument `want` are open and the others are closed. It adds
// to the transcript what clients of these addresses see.
func (d *dynamicListeners) describe(ctx context.Context, want string) error {
	if err := rig.Poll(ctx, "the open addresses "+want, func() (bool, error) { return d.open() == want, nil }); err != nil {
		return fmt.Errorf("%w; open are %s", err, d.open())
	}
	for _, word := range strings.Fields(want) {
		if word == "@C" {
			continue // controllers answer no Metadata requests
		}
		brokers, err := d.metadata(ctx, word)
		if err != nil {
			return fmt.Errorf("%s: %w", word, err)
		}
		d.say("  Metadata of %s: %v", word, brokers)
	}
	return nil
}

// open returns the addresses that accept connections.
func (d *dynamicListeners) open() string {
	var out []string
	for _, word := range []string{"@P", "@C", "@1", "@2", "@3", "@4"} {
		if c, err := loopback.Dial(d.fromWord.Replace(word)); err == nil {
			c.Close()
			out = append(out, word)
		}
	}
	return strings.Join(out, " ")
}

// metadata returns the addresses of the brokers in a Metadata response.
func (d *dynamicListeners) metadata(ctx context.Context, word string) (brokers []string, err error) {
	cl, err := loopback.NewClient(append(d.options[word], kgo.SeedBrokers(d.fromWord.Replace(word)))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, b := range resp.(*kmsg.MetadataResponse).Brokers {
		brokers = append(brokers, d.toWord.Replace(fmt.Sprintf("%s:%d", b.Host, b.Port)))
	}
	return brokers, nil
}

// presents waits until a listener presents the certificate of an identity.
func (d *dynamicListeners) presents(ctx context.Context, word string, id *certs.Identity) error {
	return rig.Poll(ctx, "the new certificate", func() (bool, error) {
		c, err := loopback.DialTLS(d.fromWord.Replace(word), id.Client())
		if err != nil {
			return false, err
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].Equal(id.Cert), nil
	})
}

// limited returns an error unless an address serves only one connection at a time.
func (d *dynamicListeners) limited(word string) error {
	// answers sends ApiVersions v0 without a client id, and reports whether the response arrives in time.
	answers := func(c net.Conn, request []byte, within time.Duration) bool {
		_, err := c.Write(request)
		c.SetReadDeadline(time.Now().Add(within))
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		return err == nil
	}
	apiVersions := []byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}
	first, err := loopback.Dial(d.fromWord.Replace(word))
	if err != nil {
		return err
	}
	defer first.Close()
	second, err := loopback.Dial(d.fromWord.Replace(word))
	if err != nil {
		return err
	}
	defer second.Close()
	if !answers(first, apiVersions, time.Minute) {
		return fmt.Errorf("%s does not serve the first connection", word)
	}
	if answers(second, apiVersions, 200*time.Millisecond) {
		return fmt.Errorf("%s serves more than one connection", word)
	}
	first.Close()
	if !answers(second, nil, time.Minute) {
		return fmt.Errorf("%s does not serve the second connection after the end of the first", word)
	}
	d.say("  %s serves one connection at a time", word)
	return nil
}
