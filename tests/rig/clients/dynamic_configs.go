package clients

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// dynamicConfigs is a node whose dynamic configuration changes, and the transcript of these changes.
// Apache Kafka must give the same transcript; the tests in tests/interop check this.
type dynamicConfigs struct {
	cl      *kgo.Client
	changes int // number of accepted changes; see change()
	story   []string
}

// DynamicConfigs changes each broker key that can change at run time: for broker 1 and, at the same
// time, for all brokers. First it sends invalid values, which must change nothing. Then it sets two
// valid values, and deletes them. The transcript has the answers, and what DescribeConfigs returns.
func DynamicConfigs(ctx context.Context, srv *node.Server) ([]string, error) {
	cl, err := loopback.NewClient(kgo.SeedBrokers(srv.Addr()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	d := &dynamicConfigs{cl: cl}
	for _, def := range configs.All(configs.Broker) {
		if def.Mode == configs.ReadOnly || def.Internal || def.Name == "listeners" { // the ports in listeners differ from run to run
			continue
		}
		names := []string{def.Name}
		if def.Mode == configs.PerBroker && def.Name != "cordoned.log.dirs" && def.Name != "listener.security.protocol.map" {
			names = append(names, "listener.name.plaintext."+def.Name)
		}
		for _, name := range names {
			if err := d.tryKey(ctx, name, def); err != nil {
				return d.story, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return d.story, nil
}

func (d *dynamicConfigs) tryKey(ctx context.Context, name string, def *configs.Def) error {
	for _, bad := range invalidValues(def) {
		if err := d.change(ctx, name, &bad, &bad); err != nil {
			return err
		}
	}
	forBroker, forAll := validValues(def)
	if err := d.change(ctx, name, &forBroker, &forAll); err != nil {
		return err
	}
	if err := d.describe(ctx, name); err != nil {
		return err
	}
	if err := d.change(ctx, name, nil, nil); err != nil {
		return err
	}
	return d.describe(ctx, name)
}

// marker returns a key that tells when a change has been applied: change() always sets it together with
// the key `name`.
func marker(name string) string {
	if name == "log.segment.delete.delay.ms" {
		return "log.cleaner.delete.retention.ms"
	}
	return "log.segment.delete.delay.ms"
}

// change sets a key for broker 1 and for all brokers, or deletes it if the values are nil. It adds the
// answers to the transcript, and returns when the broker has applied the accepted changes.
func (d *dynamicConfigs) change(ctx context.Context, name string, forBroker, forAll *string) error {
	d.changes++
	mark := strconv.Itoa(100_000 + d.changes)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for i, value := range []*string{forBroker, forAll} {
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, []string{"1", ""}[i]
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: value}
		if value == nil {
			c.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		r.Configs = append(r.Configs, c, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: marker(name), Value: &mark})
		req.Resources = append(req.Resources, r)
	}
	answer, err := d.cl.Broker(1).Request(ctx, req)
	if err != nil {
		return err
	}
	said, applied := map[string]string{}, map[string]bool{}
	for _, r := range answer.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		said[r.ResourceName] = code(r.ErrorCode)
		applied[r.ResourceName] = r.ErrorCode == 0
	}
	if forBroker == nil {
		d.say("%s deleted: %s; for all brokers: %s", name, said["1"], said[""])
	} else {
		d.say("%s=%s: %s; %s for all brokers: %s", name, *forBroker, said["1"], *forAll, said[""])
	}
	return rig.Poll(ctx, name+" to be applied", func() (bool, error) {
		c, err := d.ask(ctx, "1", marker(name))
		if err != nil || c == nil {
			return false, err
		}
		all := synonyms(c)
		return (!applied["1"] || strings.Contains(all, mark+" DYNAMIC_BROKER_CONFIG")) &&
			(!applied[""] || strings.Contains(all, mark+" DYNAMIC_DEFAULT_BROKER_CONFIG")), nil
	})
}

func (d *dynamicConfigs) say(format string, args ...any) {
	d.story = append(d.story, fmt.Sprintf(format, args...))
}

// ask returns what DescribeConfigs says about a key of one broker, or of all brokers if `broker` is
// empty. The result is nil if the response does not contain the key.
func (d *dynamicConfigs) ask(ctx context.Context, broker, name string) (*kmsg.DescribeConfigsResponseResourceConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker, ConfigNames: []string{name}}}
	resp, err := d.cl.Broker(1).Request(ctx, req)
	if err != nil {
		return nil, err
	}
	if all := resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs; len(all) > 0 {
		return &all[0], nil
	}
	return nil, nil
}

// describe adds to the transcript what DescribeConfigs says about a key.
func (d *dynamicConfigs) describe(ctx context.Context, name string) error {
	for _, broker := range []string{"1", ""} {
		c, err := d.ask(ctx, broker, name)
		if err != nil {
			return err
		}
		whose := "  broker 1: "
		if broker == "" {
			whose = "  all brokers: "
		}
		if c == nil {
			d.say("%snothing", whose)
			continue
		}
		d.say("%s%s %s%s%s%s", whose, text(c.Value), c.Source, flagged(c.ReadOnly, " read-only"), flagged(c.IsSensitive, " sensitive"), synonyms(c))
	}
	return nil
}

func flagged(set bool, word string) string {
	if set {
		return word
	}
	return ""
}

func text(value *string) string {
	if value == nil {
		return "null"
	}
	return *value
}

func synonyms(c *kmsg.DescribeConfigsResponseResourceConfig) (out string) {
	for _, s := range c.ConfigSynonyms {
		out += fmt.Sprintf("; %s=%s %s", s.Name, text(s.Value), s.Source)
	}
	return out
}

// invalidValues returns values of the wrong type and below the usual limits. It returns none for keys
// that accept every text.
func invalidValues(def *configs.Def) []string {
	switch def.Type {
	case configs.Boolean:
		return []string{"x"}
	case configs.Int, configs.Long, configs.Short, configs.Double:
		return []string{"x", "-20000"}
	case configs.String, configs.List:
		if _, err := def.Parse("x"); err != nil {
			return []string{"x"}
		}
	}
	return nil
}

// dynamicValues has valid values of keys for which validValues() cannot choose them: for broker 1 and
// for all brokers.
var dynamicValues = map[string][2]string{
	"compression.type": {"zstd", "lz4"}, "compression.gzip.level": {"1", "2"},
	"log.message.timestamp.type": {"LogAppendTime", "CreateTime"}, "log.cleanup.policy": {"compact", "compact,delete"},
	"log.local.retention.bytes": {"1000", "2000"}, "log.local.retention.ms": {"1000", "2000"}, "log.retention.bytes": {"1000000", "2000000"},
	"log.cleaner.io.max.bytes.per.second": {"1000000.0", "2000000.0"},
	"log.cleaner.threads":                 {"2", "2"}, "num.replica.fetchers": {"2", "2"},
	"cordoned.log.dirs": {"*", "*"}, "max.connections.per.ip.overrides": {"127.0.0.1:1000", "127.0.0.1:2000"},
	"metric.reporters":               {"", ""},
	"listener.security.protocol.map": {"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,MORE:SSL", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"},
	"principal.builder.class":        {"org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", "x"},
	"ssl.client.auth":                {"requested", "required"}, "ssl.enabled.protocols": {"TLSv1.3", "TLSv1.2"},
	"ssl.keystore.type": {"PKCS12", "PEM"}, "ssl.truststore.type": {"PKCS12", "PEM"},
}

// validValues returns two valid values that differ from the default, if there are so many: one for
// broker 1 and one for all brokers.
func validValues(def *configs.Def) (forBroker, forAll string) {
	if v, ok := dynamicValues[def.Name]; ok {
		return v[0], v[1]
	}
	switch n := def.DefaultValue().(type) {
	case bool:
		return strconv.FormatBool(!n), strconv.FormatBool(!n)
	case int16:
		return strconv.Itoa(int(n) + 1), strconv.Itoa(int(n) + 2)
	case int32:
		if n == math.MaxInt32 {
			n -= 3
		}
		return strconv.Itoa(int(n) + 1), strconv.Itoa(int(n) + 2)
	case int64:
		if n == math.MaxInt64 {
			n -= 3
		}
		return strconv.FormatInt(n+1, 10), strconv.FormatInt(n+2, 10)
	case float64:
		return configs.Format(n / 2), configs.Format(n / 4)
	}
	if def.Type == configs.Long {
		return "3600000", "7200000"
	}
	return "a", "b"
}
