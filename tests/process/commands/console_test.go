package commands

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
)

// consoleTab is a browser with its cookies.
type consoleTab struct {
	t    *testing.T
	base string
	host string // replaces that of base in the header Host
	http *http.Client
	last *http.Response
}

func newConsoleTab(t *testing.T, base string, trust *tls.Config) *consoleTab {
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &consoleTab{t: t, base: base, http: &http.Client{Jar: jar, Transport: transport}}
}

// open returns a page. With fields, given as name and value, it sends a form.
func (b *consoleTab) open(path string, fields ...string) string {
	b.t.Helper()
	method, form := http.MethodGet, url.Values{}
	for pair := range slices.Chunk(fields, 2) {
		method = http.MethodPost
		form.Add(pair[0], pair[1])
	}
	req := mustGet(http.NewRequest(method, b.base+path, strings.NewReader(form.Encode())))(b.t)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Host = cmp.Or(b.host, req.Host)
	b.last = mustGet(b.http.Do(req))(b.t)
	defer b.last.Body.Close()
	return html.UnescapeString(string(mustGet(io.ReadAll(b.last.Body))(b.t)))
}

func (b *consoleTab) expect(text, path string, fields ...string) string {
	b.t.Helper()
	page := b.open(path, fields...)
	if !strings.Contains(page, text) {
		b.t.Fatalf("%s (%s) lacks %q:\n%s", path, b.last.Status, text, page)
	}
	return page
}

// await opens a page until it has a text.
func (b *consoleTab) await(text, path string, fields ...string) {
	b.t.Helper()
	if !rig.Within(time.Minute, func() bool { return strings.Contains(b.open(path, fields...), text) }) {
		b.expect(text, path, fields...)
	}
}

func mustGet[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// awaitConsole returns the address that a node or `gregor console` has printed.
func awaitConsole(p *rig.Program) string {
	p.T.Helper()
	line := regexp.MustCompile(`(?:console is at |(?:\bConsole\b.*|^\{\s*)"url": ?")(https?://[^"\s]+)`)
	rig.Until(p.T, "the address of the console", func() bool { return p.HasEnded() || line.MatchString(p.Stdout.String()) })
	p.AwaitLine(line.String())
	return line.FindStringSubmatch(p.Stdout.String())[1]
}

var jobAddress = regexp.MustCompile(`action="(/jobs/\w+)"`)

// selfSigned writes a key with a certificate for 127.0.0.1 into one PEM file, and returns the certificate.
func selfSigned(t *testing.T, file string) *x509.Certificate {
	key := mustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: filepath.Base(file)}, IPAddresses: []net.IP{{127, 0, 0, 1}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	certificate := mustGet(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: mustGet(x509.MarshalPKCS8PrivateKey(key))(t)}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}))
	return mustGet(mustGet(x509.ParseCertificate(certificate))(t), os.WriteFile(file, text, 0o600))(t)
}

func trusting(certificates ...*x509.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return &tls.Config{RootCAs: pool}
}

// securedNode has a listener without logins whose clients may do everything, and one with SASL_SSL. It has no trust store.
type securedNode struct {
	*rig.Broker
	dir     string
	trust   *tls.Config // for the certificates node.pem and console.pem
	clients string      // the address with SASL_SSL
	admin   *kadm.Client
	token   string // of alice
}

func startSecuredNode(t *testing.T) *securedNode {
	n := &securedNode{dir: t.TempDir()}
	n.trust = trusting(selfSigned(t, filepath.Join(n.dir, "node.pem")), selfSigned(t, filepath.Join(n.dir, "console.pem")))
	key := mustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	n.write(t, "keys", mustGet(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "key"}}}))(t))
	signer := mustGet(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "key"}}, nil))(t)
	claims := map[string]any{"iss": "https://id.example", "aud": "kafka", "sub": "alice", "groups": []string{"admins"}, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	n.token = mustGet(mustGet(signer.Sign(mustGet(json.Marshal(claims))(t)))(t).CompactSerialize())(t)
	const module = "org.apache.kafka.common.security."
	n.Broker = rig.StartBroker(t, "ssl.keystore.type=PEM", "ssl.keystore.location="+filepath.Join(n.dir, "node.pem"),
		"listener.name.console.ssl.keystore.location="+filepath.Join(n.dir, "console.pem"),
		"listeners=PLAINTEXT://127.0.0.1:0,CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_SSL,CONTROLLER:PLAINTEXT",
		"listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER",
		"listener.name.clients.scram-sha-256.sasl.jaas.config="+module+"scram.ScramLoginModule required;",
		"listener.name.clients.scram-sha-512.sasl.jaas.config="+module+"scram.ScramLoginModule required;",
		"listener.name.clients.plain.sasl.jaas.config="+module+`plain.PlainLoginModule required user_admin="admin-secret";`,
		"listener.name.clients.oauthbearer.sasl.jaas.config="+module+"oauthbearer.OAuthBearerLoginModule required;",
		"sasl.oauthbearer.jwks.endpoint.url=file://"+filepath.Join(n.dir, "keys"),
		"sasl.oauthbearer.expected.issuer=https://id.example", "sasl.oauthbearer.expected.audience=kafka", "delegation.token.secret.key=key",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin;Group:admins", "gregor.acl.groups.claim=groups",
		"connection.failed.authentication.delay.ms=0", "gregor.audit.log.file="+filepath.Join(n.dir, "audit.log"),
		"gregor.console.listener=https://127.0.0.1:0")
	n.clients = regexp.MustCompile(`"name": "CLIENTS", "bound": "([^"]+)"`).FindStringSubmatch(n.Stdout.String())[1]
	n.admin = kadm.NewClient(n.Client)
	return n
}

func (n *securedNode) write(t *testing.T, name string, content []byte) string {
	path := filepath.Join(n.dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (n *securedNode) setPassword(t *testing.T, user, password string) {
	upsert := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}
	result, err := n.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{upsert})
	if err := errors.Join(err, result.Error()); err != nil {
		t.Fatal(err)
	}
}

// awaitAudit waits for a line of the audit log that has both texts.
func (n *securedNode) awaitAudit(t *testing.T, who, what string) {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		audit := string(mustGet(os.ReadFile(filepath.Join(n.dir, "audit.log")))(t))
		if slices.ContainsFunc(strings.Split(audit, "\n"), func(line string) bool { return strings.Contains(line, who) && strings.Contains(line, what) }) {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the audit log has no line with %s and %s:\n%s", who, what, audit)
		}
	}
}

// checkQuota creates topics until a tiny quota of the user refuses one.
func (n *securedNode) checkQuota(t *testing.T, tab *consoleTab, user string) {
	mustGet(n.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "controller_mutation_rate", Value: 0.001}}}}))(t)
	for i, deadline := 0, time.Now().Add(time.Minute); time.Now().Before(deadline); i++ {
		job := jobAddress.FindStringSubmatch(tab.open("/new-topic", "name", "limited-"+strconv.Itoa(i)))[1]
		page := tab.open(job, "confirm", "")
		for ; strings.Contains(page, "It continues if you leave") && time.Now().Before(deadline); page = tab.open(job) {
			time.Sleep(20 * time.Millisecond)
		}
		if strings.Contains(page, "THROTTLING_QUOTA_EXCEEDED") {
			return
		}
	}
	t.Fatal("the quota has refused no topic")
}

func TestConsoleOfANodeWithLogins(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t)
	base := awaitConsole(n.Program)
	tab := func() *consoleTab { return newConsoleTab(t, base, n.trust.Clone()) }
	const password = ` "; x=\ é-secret`
	n.setPassword(t, "bob", password)

	admin := tab()
	admin.expect(`action="/login?next=%2Ftopics%3Fq%3Da"`, "/topics?q=a")
	wrong := admin.expect("the password is wrong", "/login", "name", "admin", "secret", "wrong-secret")
	if unknown := admin.open("/login", "name", "nobody", "secret", "wrong-secret"); strings.ReplaceAll(unknown, "nobody", "admin") != wrong || strings.Contains(wrong, "wrong-secret") {
		t.Errorf("a wrong password shows\n%s\nand an unknown user\n%s", wrong, unknown)
	}
	admin.expect("Log out", "/login?next=%2Ftopics%3Fq%3Da", "name", "admin", "secret", "admin-secret")
	cookie := admin.last.Request.Response.Cookies()[0]
	if admin.last.Request.URL.RequestURI() != "/topics?q=a" || !cookie.Secure || !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode || admin.last.ProtoMajor != 2 {
		t.Errorf("the login leads to %s with %s and the cookie %s", admin.last.Request.URL, admin.last.Proto, cookie)
	}
	preview := admin.expect("-b "+n.clients+" --command-config client.properties", "/new-topic", "name", "payroll")
	admin.open(jobAddress.FindStringSubmatch(preview)[1], "confirm", "")
	admin.await("/topics/payroll", "/topics")
	n.awaitAudit(t, "User:admin", "payroll")

	bob := tab() // has no rights, and only one of the SCRAM mechanisms
	bob.await("Log out", "/login", "name", "bob", "secret", password)
	if page := bob.open("/topics"); strings.Contains(page, "payroll") {
		t.Errorf("bob sees the topic:\n%s", page)
	}
	bob.expect("Not allowed", "/topics/payroll")
	bob.expect("result has expired", jobAddress.FindStringSubmatch(preview)[1])
	n.setPassword(t, "bob", "another-secret")
	tab().await("Log out", "/login", "name", "bob", "secret", "another-secret")
	bob.await("Kafka user", "/overview/findings") // by a refused connection, or by the regular verification

	token := n.token
	tab().expect("does not accept this token", "/login?with=token", "secret", token[:len(token)-9])
	alice := tab()
	alice.expect(">alice<", "/login?with=token", "secret", token+"\n")
	n.checkQuota(t, alice, "alice")
	owner := mustGet(kgo.NewClient(kgo.SeedBrokers(n.clients), kgo.DialTLSConfig(n.trust.Clone()), kgo.SASL(plain.Auth{User: "admin", Pass: "admin-secret"}.AsMechanism())))(t)
	defer owner.Close()
	delegated := mustGet(kadm.NewClient(owner).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{MaxLifetime: time.Hour}))(t)
	hmac := base64.StdEncoding.EncodeToString(delegated.HMAC)
	tab().await("/topics/payroll", "/login?with=delegation&next=/topics", "name", delegated.TokenID, "secret", hmac)

	checkCommandWithLogins(t, n, admin)
	admin.expect("Kafka user", "/logout", "", "")
	admin.http.Jar.SetCookies(admin.last.Request.URL, []*http.Cookie{cookie})
	admin.expect("Kafka user", "/topics")

	renewed := selfSigned(t, filepath.Join(n.dir, "console.pem"))
	n.Send(syscall.SIGHUP)
	n.AwaitOutput("The console uses new certificates")
	newConsoleTab(t, base, trusting(renewed)).expect("Kafka user", "/login")
	n.Send(syscall.SIGTERM)
	if log := n.AwaitExit(0); strings.Contains(log, "-secret") || strings.Contains(log, token[:len(token)-9]) || strings.Contains(log, hmac) {
		t.Errorf("the log has a secret:\n%s", log)
	}
}

// checkCommandWithLogins runs a second console on the same host, for a browser that has logged in to the first.
func checkCommandWithLogins(t *testing.T, n *securedNode, first *consoleTab) {
	authority := filepath.Join(n.dir, "node.pem")
	file := n.write(t, "client.properties", []byte("bootstrap.servers="+n.clients+"\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"+
		"ssl.truststore.type=PEM\nssl.truststore.location="+authority+"\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret";`))
	pair := filepath.Join(n.dir, "console.pem")
	p := rig.Launch(t, "console", "--command-config", file, "--login", "--listen", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair)
	second := &consoleTab{t: t, base: awaitConsole(p), http: first.http}
	second.expect("Kafka user", "/topics")
	second.expect("Not allowed", "/login?next=/topics/payroll", "name", "bob", "secret", "another-secret")
	first.expect(">admin<", "/topics")
	p.Send(syscall.SIGINT)
	p.AwaitExit(0)

	p = rig.Launch(t, "console", "--command-config", file, "--listen", "127.0.0.1:0", "-o", "json")
	address := mustGet(url.Parse(awaitConsole(p)))(t)
	newConsoleTab(t, address.String(), nil).expect("--command-config "+file+"<", "/new-topic", "name", "orders")
	newConsoleTab(t, "http://"+address.Host, nil).expect("Open the whole address", "/topics")
	if strings.Contains(p.Stderr.String(), address.Path) {
		t.Errorf("the log has the token:\n%s", &p.Stderr)
	}
	p.Send(syscall.SIGHUP) // a closed terminal
	if p.AwaitExit(0); !json.Valid([]byte(p.Stdout.String())) {
		t.Errorf("-o json prints %s", &p.Stdout)
	}
	if out := rig.Launch(t, "console", "-b", n.Address, "--login").AwaitExit(1); !strings.Contains(out,
		"has no authentication: use") {
		t.Error(out)
	}
}

// The listener asks for certificates, and the certificate of the node would make the console a super user.
func TestConsoleOfANodeWithoutLogins(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "node.pem")
	selfSigned(t, store)
	b := rig.StartBroker(t, "ssl.keystore.type=PEM", "ssl.keystore.location="+store, "ssl.truststore.type=PEM", "ssl.truststore.location="+store,
		"ssl.client.auth=requested", "ssl.principal.mapping.rules=RULE:.*/node/",
		"listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node", "allow.everyone.if.no.acl.found=true",
		"gregor.console.listener=127.0.0.1:0", "gregor.console.broker.listener.name=ssl", "gregor.console.allowed.hosts=console.example",
		"gregor.console.allow.anonymous=true", "gregor.console.read.only=true", "gregor.console.hide.records=true",
		"gregor.console.cluster.name=production")
	tab := newConsoleTab(t, awaitConsole(b.Program), nil)
	if strings.Contains(b.Stdout.String(), `"brokers": ["`+b.Address+`"`) {
		t.Errorf("the console does not use the listener SSL:\n%s", &b.Stdout)
	}
	for _, topic := range []string{"public", "private"} {
		if err := b.Create(topic, 1, 1); err != nil {
			t.Fatal(err)
		}
	}
	mustGet(kadm.NewClient(b.Client).CreateACLs(t.Context(), kadm.NewACLs().Topics("private").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:node").Operations(kadm.OpAll)))(t)
	tab.await("Not allowed", "/topics/private")
	tab.await("Configuration", "/topics/public")
	if page := tab.open("/topics/public"); strings.Contains(page, "/topics/public/records") {
		t.Errorf("the page leads to records:\n%s", page)
	}
	tab.expect("This console is read-only", "/new-topic", "name", "orders")
	tab.expect("<title>Topics · production · gregor</title>", "/topics")
	for host, want := range map[string]int{"console.example": http.StatusOK, "192.0.2.1": http.StatusOK, "other.example": http.StatusMisdirectedRequest} {
		tab.host = host
		if tab.open("/topics"); tab.last.StatusCode != want {
			t.Errorf("Host: %s has the status %s", host, tab.last.Status)
		}
	}
}

func TestConsoleNamesItsCluster(t *testing.T) {
	t.Parallel()
	b, home := rig.StartBroker(t), t.TempDir()
	saveText(t, filepath.Join(profileFolder(home), "prod.properties"), "bootstrap.servers="+b.Address)
	for _, c := range []struct{ flags, title, label string }{
		{"-p prod", "Topics · prod · gregor", "prod"},
		{"-p prod --cluster-name Köln", "Topics · Köln · gregor", "Köln"},
		{"-p prod -b " + b.Address, "Topics · gregor", b.Address}, // the profile may be that of another cluster
	} {
		cmd := exec.Command(rig.Binary(t), strings.Fields("console --listen 127.0.0.1:0 "+c.flags)...)
		cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME="+home)
		tab := newConsoleTab(t, awaitConsole(rig.LaunchCommand(t, cmd)), nil)
		tab.expect("<title>"+c.title+"</title>", "/topics")
		tab.expect(">"+c.label+"</p>", "/topics")
	}
}

func TestWrongSettingsOfTheConsole(t *testing.T) {
	t.Parallel()
	taken := mustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	for want, args := range map[string][]string{
		"or https://host:port":                       {"server", "--check", rig.Configuration(t, "gregor.console.listener=9080")},
		"or set gregor.console.allow.anonymous=true": {"server", "--check", rig.Configuration(t, "gregor.console.listener=:9080")},
		"only a controller":                          {"server", "--check", rig.Configuration(t, "gregor.console.listener=localhost:9080", "process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0")},
		"or change gregor.console.listener":          {"server", rig.Configuration(t, "gregor.console.listener="+taken.Addr().String())},
		"add --login or --allow-anonymous":           {"console", "--listen", ":9095"},
		"must be given together":                     {"console", "--tls-cert", "cert.pem"},
	} {
		p := rig.Launch(t, args...)
		if out := p.AwaitAnyExit(); p.ExitCode() == 0 || !strings.Contains(out, want) {
			t.Errorf("gregor %v lacks %q:\n%s", args, want, out)
		}
	}
}

func TestConsoleOfADevelopmentNode(t *testing.T) {
	t.Parallel()
	for _, nodes := range []string{"1", "2"} {
		p := rig.Launch(t, "--nodes", nodes, "--data", t.TempDir(), "--listen", "127.0.0.1:0")
		base := awaitConsole(p)
		newConsoleTab(t, base, nil).await("/brokers/"+nodes, "/overview/brokers")
		p.Send(syscall.SIGINT)
		if p.AwaitExit(0); !strings.Contains(p.Stderr.String(), "The console is at "+base) {
			t.Errorf("--nodes %s prints %s", nodes, &p.Stderr)
		}
	}
}

func TestConsoleOfANodeShowsItsNameInEachSpelling(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{"Köln Città": "Köln Città", "K\xf6ln": "Köln", `K\u00f6ln \u6771`: "Köln 東"} {
		b := rig.StartBroker(t, "gregor.console.listener=127.0.0.1:0", "gregor.console.cluster.name="+written)
		newConsoleTab(t, awaitConsole(b.Program), nil).expect("<title>Topics · "+want+" · gregor</title>", "/topics")
	}
}
