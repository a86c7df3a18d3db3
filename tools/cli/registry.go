package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// RegisterRegistry adds --registry. Register must be called first.
func (o *Options) RegisterRegistry() {
	o.cmd.PersistentFlags().StringVar(&o.RegistryURL, "registry", "", "`URL` of the schema registry (default: schema.registry.url of the client's properties, or the cluster's own)")
}

// Connection returns the way to the cluster and to its schema registry. It opens nothing.
func (o *Options) Connection() (c dial.Connection, err error) {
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
func parseRegistry(flag string, props map[string]string) (r dial.Registry, err error) {
	const prefix = "schema.registry."
	get := func(key string) string { return strings.TrimSpace(cmp.Or(props[prefix+key], props[key])) }
	inFile := strings.TrimSpace(props[prefix+"url"])
	isOther := flag != "" && strings.TrimSuffix(flag, "/") != strings.TrimSuffix(inFile, "/")
	r.ClusterLogin = login.Authorization(props)
	if err := parseURLs(&r, cmp.Or(flag, inFile)); err != nil || isOther && inFile != "" {
		return r, err
	}
	switch {
	case r.Authorization != "":
	case strings.EqualFold(get("basic.auth.credentials.source"), "SASL_INHERIT"):
		r.Inherits = !isOther
	case get("basic.auth.user.info") != "":
		r.Authorization = dial.BasicAuthorization(get("basic.auth.user.info"))
	case get("bearer.auth.token") != "":
		r.Authorization = "Bearer " + get("bearer.auth.token")
	}
	stores := map[string]string{}
	for key, value := range props {
		if strings.HasPrefix(key, prefix+"ssl.") {
			stores[key[len(prefix):]], stores["security.protocol"] = value, "SSL"
		}
	}
	if err := login.AddJavaKeys(stores); err != nil {
		return r, fmt.Errorf("%sssl.*: %w", prefix, err)
	}
	security, err := login.Command(stores)
	if err != nil {
		return r, fmt.Errorf("%sssl.*: %w", prefix, err)
	}
	r.TLS = security.ClientTLS
	return r, nil
}

func parseURLs(r *dial.Registry, list string) error {
	for given := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' || c == ' ' }) {
		if !strings.Contains(given, "://") {
			given = "http://" + given
		}
		u, err := url.Parse(strings.TrimSuffix(given, "/"))
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery+u.Fragment != "" || strings.Contains(u.Path, "@") {
			return human.Usage("the address of the schema registry is not a URL: write http://host:port or https://host:port") // it may have a password
		}
		if password, _ := u.User.Password(); u.User != nil {
			r.Authorization, u.User = dial.BasicAuthorization(u.User.Username()+":"+password), nil
		}
		r.URLs = append(r.URLs, u.String())
	}
	return nil
}

// OpenRegistry returns the registry of a command. The caller must close it.
func OpenRegistry(ctx context.Context, o *Options) (*schema.Registry, error) {
	if _, err := command.WantsJSON(o.Output); err != nil {
		return nil, err
	}
	c, err := o.Connection()
	if err != nil {
		return nil, err
	}
	if c.Registry.URLs != nil {
		return schema.Open(ctx, c, nil)
	}
	cl, err := o.Open() // explains a wrong address or password at once
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	return schema.Open(ctx, c, cl)
}
