package runcmd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/apply"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// applyTimeout keeps a test run from hanging before its first test.
const applyTimeout = 5 * time.Minute

// setup describes the temporary cluster.
type setup struct {
	cluster.Options
	file *spec.File // nil without --apply
}

// load reads the files of production, and fits them to the temporary cluster.
func (s *setup) load(paths []string) (err error) {
	if len(paths) == 0 {
		return nil
	}
	if s.file, err = apply.Load(paths); err != nil {
		return err
	}
	for i := range s.file.Topics {
		s.fitTopic(&s.file.Topics[i])
	}
	s.file.Users = nil // tests must not need the passwords of production
	switch {
	case len(s.file.ACLs) == 0:
	case len(s.Users) == 0:
		command.Notice("the ACLs are not applied, because clients do not log in; add --user to test them")
		s.file.ACLs = nil
	default:
		s.Users[0].Super = true // this turns the authorizer on
	}
	return nil
}

func (s *setup) fitTopic(t *spec.Topic) {
	t.Replicas = min(t.Replicas, s.Nodes)
	minInSync := prop.MinInsyncReplicas.Name()
	for _, settings := range []map[string]string{t.Config, t.Defaults} {
		if n, err := strconv.Atoi(settings[minInSync]); err == nil && n > s.Nodes {
			settings[minInSync] = strconv.Itoa(s.Nodes)
		}
	}
	if s.Properties[prop.GregorRemoteStorageURL.Name()] == "" {
		delete(t.Config, prop.RemoteStorageEnable.Name())
	}
}

func (s *setup) start(ctx context.Context) (*cluster.Cluster, error) {
	c, err := cluster.Start(ctx, s.Options)
	if err != nil || s.file == nil {
		return c, err
	}
	if err := s.applyFile(ctx, c); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (s *setup) applyFile(ctx context.Context, c *cluster.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	dialer := s.dialer(c)
	cl, err := dial.Connection{Brokers: []string{c.Addresses(1).Client}, Dialer: dialer}.Open(kgo.ClientID("gregor-cli"))
	if err != nil {
		return err
	}
	defer cl.Close()
	r := apply.Run{Client: cl, Dialer: dialer}
	p, err := r.Plan(ctx, s.file)
	if err != nil {
		return err
	}
	for _, warning := range p.Warnings {
		command.Notice("warning: %s", warning)
	}
	if err := r.Execute(ctx, p); err != nil {
		return err
	}
	return c.WaitInSync(ctx)
}

// dialer logs in as the first user.
func (s *setup) dialer(c *cluster.Cluster) *conn.Dialer {
	security := &conn.Security{}
	if s.TLS {
		security.ClientTLS = func(host string) *tls.Config {
			config := c.TLSConfig()
			config.ServerName = host
			return config
		}
	}
	if len(s.Users) > 0 {
		start := func(context.Context, string) (sasl.Client, error) {
			return sasl.NewScramClient(sasl.ScramSHA512, s.Users[0].Name, s.Users[0].Password, false, rand.Reader), nil
		}
		security.Login = (&conn.ClientLogin{Mechanism: sasl.ScramSHA512, Start: start}).LogIn
	}
	return &conn.Dialer{Security: security, Timeout: dial.Timeout, Connect: c.Dial}
}
