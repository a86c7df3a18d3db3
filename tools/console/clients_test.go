package console_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/console"
)

func TestClientsPageSetsAQuota(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Users: []gregortest.User{{Name: "root", Super: true}, {Name: "guest"}},
		Topics: []gregortest.Topic{{Name: "orders"}}})
	b := open(t, c, "root")
	if err := kafkaClient(t, c, "root", kgo.ClientID(markup)).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.get("/clients/topics").has("orders root " + markup)
	b.get("/clients?sort=-in").inRow(markup).click("Set quota").submit("producer_byte_rate", "1MB").confirm()
	b.get("/clients/addresses").inRow("127.0.0.1").click("Set quota").submit("connection_creation_rate", "5000").confirm()
	b.await("/quotas", "user root client id "+markup+" 1 MB/s", "address 127.0.0.1 5000/s")
	open(t, c, "guest").get("/clients").is(http.StatusOK).has("only the clients of your own user").lacks(markup)
}

func TestClientsPageNamesABrokerThatDoesNotCount(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{})
	proxy := faultproxy.Start(t, c.Addr(1))
	proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeCluster, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeClusterResponse).UnknownTags = kmsg.Tags{}
	}})
	through := connection(t, c, "")
	through.Brokers = []string{proxy.Addr(1)}
	openWith(t, console.Options{Connection: through}).get("/clients").has("clients of broker 1 are missing", "Apache Kafka")
}
