package commands

import (
	"fmt"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// refusingAddress returns an address on loopback that refuses connections until the end of the test.
func refusingAddress(t *testing.T) string {
	p := faultproxy.Start(t, "")
	p.Refuse(1)
	return p.Addr(1)
}

func saveText(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestExitCodesOfTheProgram(t *testing.T) {
	t.Parallel()
	address := refusingAddress(t)
	for _, c := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"--version", 0, `^gregor \S+ \(Kafka `, `^$`},
		{"topics list -b " + address, 2, `^$`, `did you mean topic\?`},
		{"help topics", 2, `^$`, `did you mean topic\?`},
		{"help topic create", 0, `Create topics`, `^$`},
		{"completion bogus", 2, `^$`, `bogus`},
		{"audit verify", 2, `^$`, `gregor help`},
		{"produce t -b " + address, 1, `^$`, `^gregor: \S+: nothing listens on port \d+\. Start the broker, or correct the port\n$`},
		{"kafka-console-consumer.sh --topic t --bootstrap-server " + address, 1, `^$`, `nothing listens on port`},
		{"kafka-mirror-maker.sh --help", 1, `^$`, `^gregor: kafka-mirror-maker.sh is not one of the scripts`},
	} {
		runProgram(t, nil, nil, strings.Fields(c.line)...).want(c.code, c.stdout, c.stderr)
	}
}

func TestConnectionErrorsNameTheFix(t *testing.T) {
	t.Parallel()
	plain := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	secure := startProxied(t, rig.Options{TLS: true, Users: []rig.User{{Name: "ann", Password: "right"}}})
	web := httptest.NewServer(nil)
	defer web.Close()
	trust := "\nssl.truststore.type=PEM\nssl.truststore.location=" + filepath.ToSlash(secure.CAFile())
	login := "\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"ann\" password=\"wrong\";"
	for _, c := range []struct{ address, properties, want string }{
		{plain.Addresses(1).Controller, "", `port of a controller`},
		{web.Listener.Addr().String(), "", `not a Kafka broker`},
		{plain.Addr(1), "security.protocol=SSL" + trust, `the port is plaintext`},
		{plain.Addr(1), "security.protocol=SASL_PLAINTEXT" + login, `uses SASL, but the listener does not`},
		{secure.Addr(1), "", `the port expects TLS`},
		{secure.Addr(1), "security.protocol=SSL", `ssl.truststore.location`},
		{secure.Addr(1), "security.protocol=SSL" + trust, `requires SASL.*SCRAM-SHA-256`},
		{secure.Addr(1), "security.protocol=SASL_SSL" + trust + login, `rejects the username or password`},
	} {
		file := saveText(t, filepath.Join(t.TempDir(), "client.properties"), c.properties)
		runProgram(t, nil, nil, "produce", "t", "-b", c.address, "--command-config", file).want(1, `^$`, `^gregor: .*`+c.want+`.*\n$`)
	}

	dead := refusingAddress(t)
	runProgram(t, nil, nil, "topic", "list", "-b", dead+", PLAINTEXT://"+plain.Addr(1)).want(0, `\nt `, ``)

	for _, c := range []struct{ line, advertised, want string }{
		{"produce t", dead, "nothing listens"},
		{"consume t -f", secure.Addr(1), "the port expects TLS"},
	} {
		plain.proxy.Reset()
		plain.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) {
			resp.(*kmsg.MetadataResponse).Brokers[0].Port = int32(netip.MustParseAddrPort(c.advertised).Port())
		}})
		r := plain.startCommand(c.line)
		fmt.Fprintln(r.stdin, "x")
		r.AwaitIn(&r.Stderr, "a broker advertises "+c.advertised+": "+c.want)
		r.Kill()
	}
}

// profileFolder returns the folder of profiles if HOME and XDG_CONFIG_HOME are both home.
func profileFolder(home string) string {
	if runtime.GOOS == "darwin" {
		return filepath.Join(home, "Library", "Application Support", "gregor")
	}
	return filepath.Join(home, "gregor")
}

func TestProfilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	c := startProxied(t, rig.Options{TLS: true, Topics: []rig.Topic{{Name: "t", Partitions: 1}}})
	home := t.TempDir()
	folder := profileFolder(home)
	authority, err := os.ReadFile(c.CAFile())
	if err != nil {
		t.Fatal(err)
	}
	saveText(t, filepath.Join(folder, "ca.pem"), string(authority))
	list := func(profile string, more ...string) outcome {
		saveText(t, filepath.Join(folder, "prod.properties"), profile)
		return runProgram(t, nil, []string{"HOME=" + home, "XDG_CONFIG_HOME=" + home}, append([]string{"topic", "list", "-p", "prod"}, more...)...)
	}
	const security = "security.protocol=ssl\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem\nlinger.ms=5\n"
	clean := "bootstrap.servers=SSL://" + c.Addr(1) + "\n" + security
	list("\ufeff"+clean).want(0, `\nt `, `^$`)
	list(savedByPowerShell(clean)).want(0, `\nt `, `^$`)
	list(`export bootstrap.servers="`+c.Addr(1)+"\"\nexport "+security).want(0, `\nt `, `^$`)
	list(security, "-b", c.Addr(1)).want(0, `\nt `, `^$`)
	list(clean+"ssl.keystore.pasword=secret\nMIIEsecret==\n").want(0, `\nt `,
		`^gregor: .*prod.properties: ignoring the unknown key ssl.keystore.pasword \(did you mean ssl.keystore.password\?\), 1 line that is not key=value[^\n]*\\\)\n$`)
	list("bootstrap.server="+c.Addr(1)).want(2, `^$`, `has no bootstrap.servers.*unknown key bootstrap.server \(did you mean bootstrap.servers\?\)`)
	list(security).want(2, `^$`, `has no bootstrap.servers`)
	list("bootstrap.servers=").want(2, `^$`, `the list is empty`)
	list(clean, "-b", "").want(2, `^$`, `the list is empty`)
}
