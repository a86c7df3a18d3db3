package scripts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/tools/admin"
)

var brokerAPIVersions = Script{name: "kafka-broker-api-versions", summary: "This tool helps to retrieve broker version information.",
	run: runBrokerAPIVersions, options: connection}

func runBrokerAPIVersions(ctx context.Context, c *call) error {
	if !c.has("bootstrap-server") {
		return usage(`Missing required argument "[bootstrap-server]"`)
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	known, err := admin.DescribeCluster(ctx, cl, admin.AllBrokers)
	if err != nil {
		return err
	}
	answers, err := kadm.NewClient(cl).ApiVersions(ctx)
	if err != nil {
		return err
	}
	for _, b := range known.Brokers {
		answer, asked := answers[b.NodeID]
		if !asked { // clients get no address of a fenced broker
			continue
		}
		c.printf("%s:%d (id: %d rack: %s isFenced: false) -> ", b.Host, b.Port, b.NodeID, orNull(b.Rack))
		if answer.Err != nil { // the exit code stays 0, as in Kafka: the health check of a container often cannot reach the other brokers
			c.printf("ERROR: %s\n", answer.Err.Error())
			continue
		}
		fmt.Fprintf(c.out, "(\n\t%s\n)\n", strings.Join(versionLines(answer), ",\n\t"))
	}
	return nil
}

// versionLines returns a line for each request that the broker serves or that a broker of Kafka serves, by key.
func versionLines(answer kadm.BrokerApiVersions) (lines []string) {
	texts := map[apikey.Key]string{}
	for _, e := range apikey.All() {
		if e.Broker {
			texts[e.Key] = "UNSUPPORTED"
		}
	}
	answer.EachKeySorted(func(key, oldest, newest int16) {
		text := fmt.Sprint(oldest)
		if newest != oldest {
			text += fmt.Sprint(" to ", newest)
		}
		switch e, known := apikey.Lookup(apikey.Key(key)); {
		case !known:
		case newest < e.Min:
			text += " [unusable: node too old]"
		case oldest > e.Max:
			text += " [unusable: node too new]"
		default:
			text += fmt.Sprintf(" [usable: %d]", min(newest, e.Max))
		}
		texts[apikey.Key(key)] = text
	})
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		e, _ := apikey.Lookup(key)
		lines = append(lines, fmt.Sprintf("%s(%d): %s", cmp.Or(e.Name, "UNKNOWN"), int16(key), texts[key]))
	}
	return lines
}
