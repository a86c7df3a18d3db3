package jmx

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// section has the values below httpServer by their paths, such as ssl.keyStore.filename. A mapping has the value "".
type section map[string]string

// knownKeys are the paths that are obeyed. Any other one may ask for a protection, so it keeps the port closed.
var knownKeys = strings.Fields(`authentication authentication.basic authentication.basic.username
	authentication.basic.password authentication.basic.passwordHash authentication.basic.algorithm
	authentication.basic.salt authentication.basic.iterations authentication.basic.keyLength
	ssl ssl.mutualTLS ssl.protocols ssl.ciphers ssl.certificate ssl.certificate.alias
	ssl.keyStore ssl.keyStore.filename ssl.keyStore.password ssl.keyStore.type
	ssl.trustStore ssl.trustStore.filename ssl.trustStore.password ssl.trustStore.type`)

func readSection(httpServer *yaml.Node, env configs.Environment) (section, error) {
	s := section{}
	if httpServer.Kind == 0 {
		return s, nil
	}
	return s, s.add("", httpServer, env)
}

func (s section) loadProtection(env configs.Environment) (t *tlsconfig.Listener, p *Password, err error) {
	if _, ok := s["ssl"]; ok {
		if t, err = s.loadTLS(env); err != nil {
			return nil, nil, fmt.Errorf("httpServer.ssl: %w", err)
		}
	}
	if _, ok := s["authentication"]; ok {
		if p, err = newPassword(s); err != nil {
			return nil, nil, fmt.Errorf("httpServer.authentication.basic: %w", err)
		}
	}
	return t, p, nil
}

// add adds the keys of a mapping. A value ${NAME} stands for a variable of the environment.
func (s section) add(prefix string, mapping *yaml.Node, env configs.Environment) error {
	var children map[string]yaml.Node
	if err := mapping.Decode(&children); err != nil {
		return withoutText(err)
	}
	for _, key := range slices.Sorted(maps.Keys(children)) {
		path, child := prefix+key, children[key]
		if path == "threads" || path == "metrics" { // one scrape runs at a time, and every path has the page
			continue
		}
		if !slices.Contains(knownKeys, path) { // a mistyped key may contain a password, so only its line is named
			return fmt.Errorf("line %d has a key of httpServer that gregor cannot obey: "+
				"use only authentication.basic and ssl", child.Line)
		}
		var value string
		if child.Decode(&value) != nil {
			if err := s.add(path+".", &child, env); err != nil {
				return err
			}
		}
		if name, ok := strings.CutPrefix(value, "${"); ok && strings.HasSuffix(name, "}") {
			if value = env.Get(strings.TrimSuffix(name, "}")); value == "" {
				return fmt.Errorf("httpServer.%s names a variable without a value: set it for the node", path)
			}
		}
		s[path] = value
	}
	return nil
}

func (s section) loadTLS(env configs.Environment) (*tlsconfig.Listener, error) {
	java, props := env.JavaProperties(), map[string]string{}
	set := func(key fmt.Stringer, values ...string) {
		if value := cmp.Or(values...); value != "" {
			props[key.String()] = value
		}
	}
	set(prop.SSLKeystoreLocation, s["ssl.keyStore.filename"], java["javax.net.ssl.keyStore"])
	if len(props) == 0 {
		return nil, errors.New("there is no key store: set keyStore.filename")
	}
	set(prop.SSLKeystorePassword, s["ssl.keyStore.password"], java["javax.net.ssl.keyStorePassword"])
	set(prop.SSLKeystoreType, s["ssl.keyStore.type"], java["javax.net.ssl.keyStoreType"])
	set(prop.SSLEnabledProtocols, s["ssl.protocols"])
	set(prop.SSLCipherSuites, s["ssl.ciphers"])
	if !slices.Contains([]string{"", "false", "no", "off"}, strings.ToLower(s["ssl.mutualTLS"])) {
		if cmp.Or(s["ssl.trustStore.filename"], java["javax.net.ssl.trustStore"]) == "" {
			return nil, errors.New("mutualTLS has no trust store: set trustStore.filename")
		}
		set(prop.SSLClientAuth, "required")
		set(prop.SSLTruststoreLocation, s["ssl.trustStore.filename"], java["javax.net.ssl.trustStore"])
		set(prop.SSLTruststorePassword, s["ssl.trustStore.password"], java["javax.net.ssl.trustStorePassword"])
		set(prop.SSLTruststoreType, s["ssl.trustStore.type"], java["javax.net.ssl.trustStoreType"])
	}
	// Resolve demands the keys of every node. They have no effect on TLS.
	maps.Copy(props, map[string]string{"process.roles": "broker", "node.id": "0", "controller.listener.names": "NONE"})
	v, err := configs.Resolve(props)
	if err != nil {
		return nil, err
	}
	l, err := tlsconfig.Load(v.In(env), tlsconfig.Options{Name: config.ExporterListener})
	if err != nil {
		return nil, err
	}
	if len(l.Server().Certificates) > 1 {
		return nil, errors.New("the key store has several keys: copy that of certificate.alias into a store of its own")
	}
	return l, nil
}
