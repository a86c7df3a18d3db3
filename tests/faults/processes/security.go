package main

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// The users. Both have the password `secret`.
const (
	superUser = "node" // the nodes, and the client that manages the cluster
	user      = "app"  // all other clients; they may do what the ACLs allow
)

const plainLogin = "org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q"

// secure writes a certificate for the hosts, and returns the properties with which every listener needs TLS and a login.
func (c *cluster) secure(hosts []string) (map[string]string, error) {
	ca, err := certs.NewCA("chaos")
	if err != nil {
		return nil, err
	}
	c.tls = ca.Client()
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})
	if err := os.WriteFile(c.caFile(), trusted, 0o600); err != nil {
		return nil, err
	}
	identity, err := ca.Issue("node", func(cert *x509.Certificate) {
		for _, host := range hosts {
			cert.IPAddresses = append(cert.IPAddresses, net.ParseIP(host))
		}
	})
	if err != nil {
		return nil, err
	}
	p, err := identity.Properties(c.dir, "PKCS12")
	if err != nil {
		return nil, err
	}
	maps.Copy(p, map[string]string{
		"listener.security.protocol.map":       "PLAINTEXT:SASL_SSL,CLIENT:SASL_SSL,CONTROLLER:SASL_SSL",
		"inter.broker.listener.name":           "PLAINTEXT", // the name that tests/rig/node gives to the first listener
		"sasl.enabled.mechanisms":              "PLAIN",
		"sasl.mechanism.inter.broker.protocol": "PLAIN",
		"sasl.mechanism.controller.protocol":   "PLAIN",
		"authorizer.class.name":                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                          "User:" + superUser,
	})
	logins := fmt.Sprintf(plainLogin+" user_%s=%q user_%s=%q;", superUser, secret, superUser, secret, user, secret)
	for _, listener := range []string{"plaintext", "client", "controller"} {
		p["listener.name."+listener+".plain.sasl.jaas.config"] = logins
	}
	return p, nil
}

func (c *cluster) caFile() string { return filepath.Join(c.dir, "ca.pem") }

// login returns the options with which franz-go connects as a user.
func (c *cluster) login(name string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(c.tls), kgo.SASL(plain.Auth{User: name, Pass: secret}.AsMechanism())}
}

// connect returns a client of `user`.
func (c *cluster) connect(seeds []string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(append(c.login(user), kgo.SeedBrokers(seeds...)), options...)...)
}

func (c *cluster) librdkafkaLogin() []string {
	return []string{"security.protocol=SASL_SSL", "ssl.ca.location=" + c.caFile(),
		"sasl.mechanism=PLAIN", "sasl.username=" + user, "sasl.password=" + secret}
}

func (c *cluster) javaLogin() []string {
	return []string{"security.protocol=SASL_SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.caFile(),
		"sasl.mechanism=PLAIN", "sasl.jaas.config=" + fmt.Sprintf(plainLogin+";", user, secret)}
}

// grant creates the ACLs of `user`.
func (c *cluster) grant() error {
	for _, entries := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpWrite, kadm.OpDescribeConfigs),
		kadm.NewACLs().Groups("*").Operations(kadm.OpRead),
		kadm.NewACLs().TransactionalIDs("*").Operations(kadm.OpWrite),
		kadm.NewACLs().Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs),
	} {
		entries.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:" + user)
		err := load.Await(healing, "the ACLs", func(ctx context.Context) error {
			created, err := c.admin.CreateACLs(ctx, entries)
			for _, result := range created {
				err = errors.Join(err, result.Err)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
