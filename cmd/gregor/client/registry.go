package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"github.com/gregorbroker/gregor/broker/node/login"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// Registry says how a user reaches a schema registry. The zero value means the cluster's own, without a login.
type Registry struct {
	URLs []string // that the user has named, without passwords
	// OwnURL is the address of the cluster's registry if the node knows it. Asking the brokers needs a permission.
	OwnURL string
	// Authorization and TLS are the user's settings for the registry; both may be empty.
	Authorization string
	TLS           func(host string) *tls.Config
	// ClusterLogin returns the header Authorization with the user's login to the cluster. It may be nil.
	ClusterLogin func(context.Context) (string, error)
	// Inherits means that the user wants ClusterLogin sent, also to URLs and also without TLS.
	Inherits bool
	Connect  conn.ConnectFunc // nil = that of the connection's dialer
}

// BasicAuthorization returns the header Authorization for "user:password".
func BasicAuthorization(userInfo string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(userInfo))
}

// RegisterRegistry adds --registry. Register must be called first.
func (o *Options) RegisterRegistry() {
	o.cmd.PersistentFlags().StringVar(&o.RegistryURL, "registry", "", "`URL` of the schema registry (default: schema.registry.url of the client's properties, or the cluster's own)")
}

// Connection returns the way to the cluster and to its schema registry. It opens nothing.
func (o *Options) Connection() (c Connection, err error) {
	if c, ok := o.given(); ok {
		return c, nil
	}
	if c.Dialer, err = o.Dialer(); err != nil {
		return c, err
	}
	props, _, err := o.readProperties()
	if c.Brokers = o.Brokers; err == nil {
		c.Registry, err = parseRegistry(o.RegistryURL, props)
	}
	return c, err
}

// parseRegistry reads the keys of Confluent's serializers. The credentials in a file are for the registry that it names,
// so a flag with another address does not get them.
func parseRegistry(flag string, props map[string]string) (r Registry, err error) {
	const prefix = "schema.registry."
	get := func(key string) string { return strings.TrimSpace(cmp.Or(props[prefix+key], props[key])) }
	inFile := strings.TrimSpace(props[prefix+"url"])
	isOther := flag != "" && strings.TrimSuffix(flag, "/") != strings.TrimSuffix(inFile, "/")
	r.ClusterLogin = login.Authorization(props)
	if err := r.parseURLs(cmp.Or(flag, inFile)); err != nil || isOther && inFile != "" {
		return r, err
	}
	switch {
	case r.Authorization != "":
	case strings.EqualFold(get("basic.auth.credentials.source"), "SASL_INHERIT"):
		r.Inherits = !isOther
	case get("basic.auth.user.info") != "":
		r.Authorization = BasicAuthorization(get("basic.auth.user.info"))
	case get("bearer.auth.token") != "":
		r.Authorization = "Bearer " + get("bearer.auth.token")
	}
	stores := map[string]string{}
	for key, value := range props {
		if strings.HasPrefix(key, prefix+"ssl.") {
			stores[key[len(prefix):]], stores["security.protocol"] = value, "SSL"
		}
	}
	security, err := login.Command(stores)
	if err != nil {
		return r, fmt.Errorf("%sssl.*: %w", prefix, err)
	}
	r.TLS = security.ClientTLS
	return r, nil
}

func (r *Registry) parseURLs(list string) error {
	for given := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' || c == ' ' }) {
		if !strings.Contains(given, "://") {
			given = "http://" + given
		}
		u, err := url.Parse(strings.TrimSuffix(given, "/"))
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery+u.Fragment != "" || strings.Contains(u.Path, "@") {
			return command.Usage("the address of the schema registry is no URL: write http://host:port or https://host:port") // it may have a password
		}
		if password, _ := u.User.Password(); u.User != nil {
			r.Authorization, u.User = BasicAuthorization(u.User.Username()+":"+password), nil
		}
		r.URLs = append(r.URLs, u.String())
	}
	return nil
}
