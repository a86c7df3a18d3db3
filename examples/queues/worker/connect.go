package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// newClient connects to a cluster, which is an address or a librdkafka.properties of gregor init.
func newClient(cluster string, options ...kgo.Opt) (*kgo.Client, error) {
	config := map[string]string{"bootstrap.servers": cluster}
	if strings.HasSuffix(cluster, ".properties") {
		text, err := os.ReadFile(cluster)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			config[key] = value
		}
	}
	options = append(options, kgo.SeedBrokers(strings.Split(config["bootstrap.servers"], ",")...))
	if config["security.protocol"] != "SASL_SSL" {
		return kgo.NewClient(options...)
	}
	path := config["ssl.ca.location"]
	if path == "" {
		return nil, fmt.Errorf("%s is missing ssl.ca.location; use the application's librdkafka.properties", cluster)
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(cluster), path)
	}
	authority, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	login := scram.Auth{User: config["sasl.username"], Pass: config["sasl.password"]}.AsSha512Mechanism()
	return kgo.NewClient(append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login))...)
}
