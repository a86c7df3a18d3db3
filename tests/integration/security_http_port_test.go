package integration

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// httpStatus returns 0 if there is no response.
func httpStatus(t *testing.T, config *tls.Config, url, authorization string) int {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	rig.Must(t, err)
	req.Header.Set("Authorization", authorization)
	resp, err := (&http.Transport{DialContext: loopback.DialContext, TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	rig.Must(t, err)
	return resp.StatusCode
}

func TestHTTPPortWithTLSAndToken(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		settings, err := id.Properties(t.TempDir(), "PEM")
		rig.Must(t, err)
		srv := rig.StartNode(t, rig.WithDefaults(settings, "gregor.http.listener", "127.0.0.1:0", "gregor.http.ssl.enable", "true",
			"gregor.http.metrics.token", "s3cret", "ssl.client.auth", "required"))
		rig.AwaitAnswer(t, srv, "/insyncz", "200")
		address := strings.TrimPrefix(rig.HTTPAddress(t, srv), "http://")
		want := func(config *tls.Config, scheme, path, authorization string, status int) {
			t.Helper()
			if got := httpStatus(t, config, scheme+"://"+address+path, authorization); got != status {
				t.Errorf("%s %s with %q: status %d, want %d", scheme, path, authorization, got, status)
			}
		}
		silent, err := loopback.Dial(address)
		rig.Must(t, err)
		defer silent.Close()
		for _, path := range []string{"/livez", "/readyz", "/insyncz"} {
			want(nil, "http", path, "", 200)
			want(ca.Client(), "https", path, "", 200)
		}
		if page := rig.GetPage(t, "http://"+address+"/livez?verbose"); !regexp.MustCompile(`(?m)^kafka_server_raftmetrics_log_end_offset [1-9]`).MatchString(page) {
			t.Errorf("/livez?verbose: %s", page)
		}
		for _, path := range []string{"/metrics", "/debug/pprof/heap", "/debug/pprof/profile", "/debug/pprof/trace", "/debug/pprof/mutex"} {
			want(nil, "http", path, "Bearer s3cret", 403)
			for _, wrong := range []string{"", "Bearer", "Bearer s3cre", "Basic s3cret"} {
				want(ca.Client(), "https", path, wrong, 401)
			}
		}
		want(ca.Client(), "https", "/metrics", "Bearer s3cret", 200)
		want(ca.Client(), "https", "/debug/pprof/", "bearer s3cret", 200)
		_, err = io.ReadAll(silent) // the node closes it
		rig.Must(t, err)

		next := rig.IssueCertificate(t, ca, "node", nil)
		files, err := next.Properties(t.TempDir(), "PEM")
		rig.Must(t, err)
		served := func() string {
			c, err := loopback.DialTLS(address, ca.Client())
			rig.Must(t, err)
			defer c.Close()
			return string(c.ConnectionState().PeerCertificates[0].Raw)
		}
		first := served()
		rig.Must(t, os.Rename(files["ssl.keystore.location"], settings["ssl.keystore.location"]))
		rig.Until(t, "the new certificate", func() bool { return served() != first })

		restart := func(setting string) {
			rig.Stop(t, srv)
			rig.Must(t, srv.Start(setting))
			address = strings.TrimPrefix(rig.HTTPAddress(t, srv), "http://")
		}
		restart("listener.name.http.ssl.client.auth=required")
		want(ca.Client(), "https", "/metrics", "Bearer s3cret", 0)
		want(id.Client(), "https", "/metrics", "Bearer s3cret", 200)
		want(nil, "http", "/livez", "", 200)
		restart("gregor.http.ssl.enable=false")
		want(nil, "http", "/metrics", "", 401)
		want(nil, "http", "/metrics", "Bearer s3cret", 200)
		if strings.Contains(srv.Output(), "s3cre") {
			t.Error("the log has the token")
		}
	})
}

func TestMetricsOfANodeThatRestrictsAccess(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		_, id := rig.NewCA(t)
		srv := rig.NewNode(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, "PEM", map[string]string{"gregor.http.listener": "127.0.0.1:0"}))
		for settings, want := range map[string]string{
			"ssl.client.auth=none":                                              "200",
			"ssl.client.auth=required":                                          "401",
			"ssl.client.auth=required gregor.http.allow.anonymous=true":         "200",
			"gregor.http.metrics.token=s3cret gregor.http.allow.anonymous=true": "401",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer allow.everyone.if.no.acl.found=true": "401",
		} {
			rig.Must(t, srv.Start(strings.Fields(settings)...))
			rig.AwaitAnswer(t, srv, "/metrics", want)
			rig.AwaitAnswer(t, srv, "/debug/pprof/", want)
			rig.AwaitAnswer(t, srv, "/insyncz", "200")
			rig.Stop(t, srv)
		}

		rig.Must(t, srv.Start())
		change := []kadm.AlterConfig{{Name: "listener.name.plaintext.ssl.client.auth", Value: new("required")}}
		changed, err := kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(id.Client()))).AlterBrokerConfigs(rig.Context(t), change, 1)
		rig.Must(t, err)
		rig.Must(t, changed[0].Err)
		rig.AwaitAnswer(t, srv, "/metrics", "401")
	})
}

func TestProtectionWithoutEffectPreventsTheStart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.NewNode(t, node.Place{}, map[string]string{"gregor.http.listener": "127.0.0.1:0"})
		for setting, want := range map[string]string{"gregor.http.ssl.enable=true": "ssl.keystore.location is not set", "gregor.http.metrics.token=": "is empty",
			"gregor.http.metrics.token=${env:TOKEN}": "placeholder", "gregor.acl.groups.claim=groups": "needs an authorizer",
			"listener.name.plaintext.gregor.acl.groups.claim=groups": "all listeners", "gregor.topic.rules.name.pattern=(": "RE2"} {
			if err := srv.Start(setting); err == nil || !strings.Contains(srv.Output(), want) {
				t.Fatalf("%s: got %v, want %q", setting, err, want)
			}
		}
	})
}

func TestInSyncPageOfASecuredNodeNamesNoTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, map[string]string{"gregor.http.listener": "127.0.0.1:0"}, nil, nil)
		w.Create("payroll", 1, "1", 2, 1)
		rig.Stop(t, w.Brokers[1])
		w.Put(2, "payroll", 0, 10)
		rig.Stop(t, w.Brokers[2])
		rig.Must(t, w.Brokers[1].Start("gregor.http.metrics.token=s3cret"))
		rig.AwaitAnswer(t, w.Brokers[1], "/insyncz", "503 1 replicas of this broker are not in sync")
		client := http.Client{Transport: &http.Transport{DialContext: loopback.DialContext, DisableKeepAlives: true}}
		resp, err := client.Get(rig.HTTPAddress(t, w.Brokers[1]) + "/insyncz")
		rig.Must(t, err)
		defer resp.Body.Close()
		if page, err := io.ReadAll(resp.Body); err != nil || strings.Contains(string(page), "payroll") {
			t.Errorf("%s, %v", page, err)
		}
	})
}
