package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The nodes belong to one realm, which trusts the users of another one.
const nodeRealm, userRealm = "NODES.TEST", "USERS.TEST"

// mitKDC is a running KDC of MIT Kerberos for both realms. All its files are in dir.
type mitKDC struct {
	*c
	dir     string
	process *exec.Cmd
}

func (t *c) startKDC(dir string) *mitKDC {
	if _, err := exec.LookPath("kadmin.local"); err != nil {
		t.check(clients.AptInstall("krb5-kdc", "krb5-admin-server", "krb5-user"))
	}
	ports, err := node.FreePorts(1)
	t.check(err)
	k, address := &mitKDC{c: t, dir: dir}, fmt.Sprint("127.0.0.1:", ports[0])
	const keyTypes = "aes256-cts-hmac-sha1-96:normal aes128-cts-hmac-sha1-96:normal aes256-cts-hmac-sha384-192:normal"
	conf := "[libdefaults]\ndefault_realm = " + nodeRealm + "\ndns_canonicalize_hostname = false\nqualify_shortname = \"\"\ndns_lookup_kdc = false\n" +
		"[domain_realm]\nlocalhost = " + nodeRealm + "\n[kdcdefaults]\nkdc_listen = " + address + "\nkdc_tcp_listen = " + address + "\n[realms]\n"
	for _, realm := range []string{nodeRealm, userRealm} {
		conf += fmt.Sprintf("%s = {\nkdc = %s\ndatabase_name = %s\nkey_stash_file = %[3]s.stash\nsupported_enctypes = %[4]s\n}\n", realm, address, k.file(realm), keyTypes)
	}
	t.check(os.WriteFile(k.file("krb5.conf"), []byte(conf), 0o600))
	for _, realm := range []string{nodeRealm, userRealm} {
		k.run("kdb5_util", "-r", realm, "-P", "master-secret", "create", "-s")
		k.run("kadmin.local", "-r", realm, "addprinc", "-pw", "trust-secret", "krbtgt/"+nodeRealm+"@"+userRealm)
	}
	k.process = k.configure(exec.Command("krb5kdc", "-n", "-r", nodeRealm, "-r", userRealm))
	t.check(k.process.Start())
	return k
}

func (k *mitKDC) stop() {
	_ = k.process.Process.Kill()
	_ = k.process.Wait()
}

func (k *mitKDC) file(name string) string { return filepath.Join(k.dir, name) }

// configure makes a program of MIT, Apache Kafka or gregor use this KDC.
func (k *mitKDC) configure(cmd *exec.Cmd) *exec.Cmd {
	conf := k.file("krb5.conf")
	cmd.Env = append(cmd.Environ(), "KRB5_CONFIG="+conf, "KRB5_KDC_PROFILE="+conf, "KRB5CCNAME=FILE:"+k.file("tickets"), "KAFKA_OPTS=-Djava.security.krb5.conf="+conf)
	return cmd
}

func (k *mitKDC) run(program string, args ...string) string {
	out, err := k.exec(k.configure(exec.Command(program, args...)), "")
	k.check(err)
	return out
}

// add adds a principal with a key of one encryption type, and returns the options of its login module.
func (k *mitKDC) add(principal, encryption string) (keytab, options string) {
	_, realm, _ := strings.Cut(principal, "@")
	keytab = k.file(strings.ReplaceAll(principal, "/", "_") + ".keytab")
	k.run("kadmin.local", "-r", realm, "addprinc", "-randkey", "+requires_preauth", principal)
	k.run("kadmin.local", "-r", realm, "ktadd", "-k", keytab, "-e", encryption+":normal", principal)
	k.run("kadmin.local", "-r", realm, "setstr", principal, "session_enctypes", encryption)
	return keytab, fmt.Sprintf("useKeyTab=true storeKey=true keyTab=%q principal=%q", keytab, principal)
}

// kinit fills the ticket cache. It waits until the KDC answers.
func (k *mitKDC) kinit(keytab, principal string) {
	for end := time.Now().Add(waitLimit); ; time.Sleep(50 * time.Millisecond) {
		_, err := k.exec(k.configure(exec.Command("kinit", "-k", "-t", keytab, principal)), "")
		if err == nil || time.Now().After(end) {
			k.check(err)
			return
		}
	}
}

const kerberosModule = "com.sun.security.auth.module.Krb5LoginModule"

// loginKerberos runs a broker of each kind under a gregor controller. So each kind logs in to the other one, with the
// same server.properties. Then Java, librdkafka and gregor's commands log in as users of both realms.
func loginKerberos(t *c) {
	k := t.secured()
	defer k.end()
	kdc := t.startKDC(k.dir)
	defer kdc.stop()
	_, nodes := kdc.add("kafka/localhost@"+nodeRealm, "aes256-cts-hmac-sha384-192")
	_, alice := kdc.add("alice@"+nodeRealm, "aes128-cts-hmac-sha1-96")
	bobsKeytab, bob := kdc.add("Bob@"+userRealm, "aes256-cts-hmac-sha1-96")
	_, eve := kdc.add("alice@"+userRealm, "aes256-cts-hmac-sha1-96")
	kdc.kinit(bobsKeytab, "Bob@"+userRealm)
	os.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf="+kdc.file("krb5.conf")) // for all nodes and tools; cases run one after the other
	defer os.Unsetenv("KAFKA_OPTS")
	k.more = kerberosProperties(nodes)
	ctrl := k.addLogin(t.ours, node.Place{ID: 100, Roles: "controller"}, "SASL_PLAINTEXT")
	t.srv = k.addLogin(t.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, "SASL_PLAINTEXT")
	theirs := k.addLogin(t.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: ctrl}, "SASL_PLAINTEXT")
	config := func(options string) []string {
		return t.clientConfig(t.srv, kerberosModule, "GSSAPI", options, "sasl.kerberos.service.name=kafka")
	}
	k.replicates(config(alice)[1])
	t.wants(t.adminFails("kafka-topics.sh", append(config(eve), "--list")...), `SaslAuthenticationException: .*no user name for alice@USERS.TEST`)
	for _, srv := range []*node.Server{t.srv, theirs} {
		for _, options := range []string{bob, "useTicketCache=true"} {
			t.wants(kdc.run(t.gregor(), append([]string{"topic", "list", "-b", srv.Addr()}, config(options)...)...), `\bboth\b`)
		}
	}
	t.check(needKcat())
	t.check(clients.AptInstall("libsasl2-modules-gssapi-mit"))
	t.wants(kdc.run("kcat", "-L", "-b", strings.Replace(t.srv.Addr(), "127.0.0.1", "localhost", 1), "-m", "60",
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.kerberos.min.time.before.relogin=0"), `topic "both"`)
}

// kerberosProperties returns the configuration of nodes that have only Kerberos. The authorizer checks the user names.
func kerberosProperties(options string) map[string]string {
	return map[string]string{
		"sasl.enabled.mechanisms":                          "GSSAPI",
		"listener.name.controller.sasl.enabled.mechanisms": "GSSAPI",
		"sasl.mechanism.inter.broker.protocol":             "GSSAPI",
		"sasl.mechanism.controller.protocol":               "GSSAPI",
		"sasl.kerberos.service.name":                       "kafka",
		"sasl.kerberos.principal.to.local.rules":           "RULE:[1:$1@$0](Bob@USERS.TEST)s/@.*//L,DEFAULT",
		"listener.name.plaintext.gssapi.sasl.jaas.config":  kerberosModule + " required " + options + ";",
		"listener.name.controller.gssapi.sasl.jaas.config": kerberosModule + " required " + options + ";",
		"authorizer.class.name":                            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                                      "User:kafka;User:alice;User:bob",
	}
}
