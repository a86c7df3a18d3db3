package config

import (
	"strings"
	"testing"
)

// A node does not start if it would ignore a setting that restricts access.
func TestLoadRefusesSettingsThatItCannotApply(t *testing.T) {
	for name, c := range map[string]struct {
		props map[string]string
		want  []string
	}{
		"another authorizer":        {map[string]string{"authorizer.class.name": "io.example.Authorizer"}, []string{"authorizer.class.name", "set org.apache.kafka.metadata.authorizer.StandardAuthorizer"}},
		"another principal builder": {map[string]string{"authorizer.class.name": StandardAuthorizer, "principal.builder.class": "io.example.Builder"}, []string{"principal.builder.class", "remove the key"}},
		"a super user without type": {map[string]string{"authorizer.class.name": StandardAuthorizer, "super.users": "admin"}, []string{"super.users", "User:admin"}},
		"one directory twice":       {map[string]string{"log.dirs": "/a,/b,/a/"}, []string{"Duplicate log directory found", "/a/"}},
		"two listeners on one port": {map[string]string{"gregor.http.listener": "127.0.0.1:9092"}, []string{"gregor.http.listener", "PLAINTEXT://:9092"}},
		"no address":                {map[string]string{"gregor.http.listener": "9404"}, []string{"gregor.http.listener", "host:port"}},
		"no port":                   {map[string]string{"gregor.http.listener": "localhost:http"}, []string{"gregor.http.listener", "host:port"}},
		"a topic without a file":    {map[string]string{"gregor.audit.log.topic": "audit"}, []string{"gregor.audit.log.topic", "set gregor.audit.log.file too"}},
		"an open listener":          {map[string]string{"gregor.require.authentication": "true"}, []string{"gregor.require.authentication", "PLAINTEXT://:9092", "SASL_SSL", "ssl.client.auth=required"}},
		"TLS without certificates of clients": {map[string]string{"gregor.require.authentication": "true", "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://10.0.0.1:9093",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth": "requested"}, []string{"to CONTROLLER://10.0.0.1:9093:"}},
		"another persister": {map[string]string{"group.share.persister.class.name": "io.example.Persister"}, []string{"group.share.persister.class.name", "lose the state"}},
		"another TLS engine": {map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "listener.name.plaintext.ssl.engine.factory.class": "io.example.Engine"},
			[]string{"ssl.engine.factory.class", "listener PLAINTEXT"}},
		"another trust manager": {map[string]string{"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.trustmanager.algorithm": "Spiffe"},
			[]string{"ssl.trustmanager.algorithm", "listener CONTROLLER"}},
		"another manager of remote metadata": {map[string]string{"gregor.remote.storage.url": "file:///r", "remote.log.metadata.manager.class.name": "io.example.Manager"},
			[]string{"remote.log.metadata.manager.class.name", "lose the remote segments"}},
		"no number of replicas": {map[string]string{"gregor.remote.storage.url": "file:///r", "rlmm.config.remote.log.metadata.topic.replication.factor": "three"},
			[]string{"rlmm.config.remote.log.metadata.topic.replication.factor", "three"}},
		"more local than total retention": {map[string]string{"gregor.remote.storage.url": "file:///r", "log.retention.hours": "1", "log.local.retention.ms": "3600001"},
			[]string{"log.local.retention.ms", "3600000"}},
		"lists of no listener":    {map[string]string{"listener.name.PLAINTEXT.gregor.ssl.crl.location": "/crl"}, []string{"applies to no listener"}},
		"a claim without a value": {map[string]string{"gregor.oauthbearer.required.claims": "tenant"}, []string{"write name=value"}},
		"a claim as in Strimzi":   {map[string]string{"gregor.oauthbearer.required.claims": "@.tenant == 'a'"}, []string{"write name=value"}},
		"ZooKeeper":               {map[string]string{"process.roles": "", "zookeeper.connect": "zk:2181"}, []string{"ZooKeeper is no longer supported"}},
	} {
		props := combined()
		for k, v := range c.props {
			props[k] = v
		}
		_, err := Load(props)
		if err == nil {
			t.Errorf("%s was accepted", name)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: error %q does not name %q", name, err, want)
			}
		}
	}
}

// Load accepts settings that are similar to refused settings but not dangerous.
func TestLoadAcceptsSimilarSettings(t *testing.T) {
	for name, c := range map[string]map[string]string{
		"a secured listener in the map alone":  {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:SASL_SSL"},
		"an authorizer":                        {"super.users": "User:admin; User:CN=box,O=x", "authorizer.class.name": StandardAuthorizer},
		"text that no provider has":            {"broker.rack": "${env:HOME}", "config.providers": "file"},
		"text without providers":               {"broker.rack": "${env:HOME}"},
		"a port of its own":                    {"gregor.http.listener": "127.0.0.1:9404"},
		"any port":                             {"gregor.http.listener": "[::1]:0"},
		"a port on another address":            {"gregor.http.listener": "127.0.0.1:9093", "listeners": "PLAINTEXT://:9092,CONTROLLER://10.0.0.1:9093"},
		"no port":                              {"gregor.http.listener": ""},
		"listeners with authentication":        {"gregor.require.authentication": "true", "listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SSL", "ssl.client.auth": "required"},
		"listeners of this machine":            {"gregor.require.authentication": "true", "listeners": "PLAINTEXT://localhost:9092,CONTROLLER://[::1]:9093"},
		"commas after maps":                    {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT, ", "max.connections.per.ip.overrides": "127.0.0.1:9,"},
		"numbers as in Java":                   {"log.cleaner.min.cleanable.ratio": "0.5f", "log.cleaner.io.max.bytes.per.second": "Infinity"},
		"a TLS engine without TLS":             {"ssl.engine.factory.class": "io.example.Engine"},
		"tiered storage without tiered topics": {"remote.log.storage.system.enable": "true"},
		"ZooKeeper's address in a new file":    {"zookeeper.connect": "zk:2181"},
	} {
		props := combined()
		for k, v := range c {
			props[k] = v
		}
		if _, err := Load(props); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// If the heartbeat interval is longer than half of the session timeout, the node prints a warning and
// starts, as Kafka does.
func TestWarningAboutALongHeartbeatInterval(t *testing.T) {
	props := combined()
	if got := Warnings(props); len(got) > 0 {
		t.Error(got)
	}
	props["broker.heartbeat.interval.ms"], props["broker.session.timeout.ms"] = "4501", "9000"
	if got := Warnings(props); len(got) != 1 || !strings.Contains(got[0], "(4501 ms) is more than half") {
		t.Error(got)
	}
	props["broker.heartbeat.interval.ms"] = "4500"
	if got := Warnings(props); len(got) > 0 {
		t.Error(got)
	}
}

// The warnings for removed keys differ from those for unknown keys.
func TestWarningsOfKeysThatAreGone(t *testing.T) {
	got := strings.Join(Warnings(map[string]string{"zookeeper.session.timeout.ms": "1", "log.message.format.version": "2.8", "advertised.host.name": "x", "lisstener": "x"}), "\n")
	want := `property advertised.host.name is ignored, as in Apache Kafka 4: use advertised.listeners
unknown property lisstener is ignored; did you mean listeners?
property log.message.format.version is ignored, as in Apache Kafka 4: records always have format 2, which every client since 2.1 reads
property zookeeper.session.timeout.ms is ignored, as in Apache Kafka 4: the controllers store the metadata, not ZooKeeper`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestIgnoredDescriptionPluginIsNamed(t *testing.T) {
	for class, warned := range map[string]bool{"io.example.Plugin": true, "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin": false} {
		props := combined()
		props["group.streams.topology.description.plugin.class"] = class
		if got := strings.Join(Warnings(props), "\n"); strings.Contains(got, "plugin.class") != warned {
			t.Errorf("%s: the warnings are %q", class, got)
		}
	}
}
