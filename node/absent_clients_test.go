package node

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
)

func TestAbsentClients(t *testing.T) {
	topic := &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	for name, c := range map[string]struct {
		requests       []kmsg.Request
		samePort, warn bool
	}{
		"a producer that cannot connect": {[]kmsg.Request{topic, &kmsg.InitProducerIDRequest{}, topic}, false, true},
		"a consumer that cannot connect": {[]kmsg.Request{&kmsg.FindCoordinatorRequest{}}, false, true},
		"a client that comes, and idles": {[]kmsg.Request{topic, &kmsg.ListOffsetsRequest{Version: 1}, topic}, false, false},
		"a health check":                 {[]kmsg.Request{&kmsg.MetadataRequest{Version: 4}}, false, false},
		"a client on this machine":       {[]kmsg.Request{topic}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			core, logs := observer.New(zap.WarnLevel)
			a := &absentClients{advertised: configs.Endpoint{Name: "OUT", Host: "box", Port: 1}, wait: time.Hour, log: zap.New(core),
				next: conn.HandlerFunc(func(c *conn.Call) {
					req, _ := c.Request()
					c.Reply(req.ResponseKind())
				})}
			defer a.end()
			if c.samePort {
				a.advertised.Port = l.Addr().(*net.TCPAddr).Port
			}
			server := conn.NewServer(conn.Options{})
			defer server.Close()
			server.Start(l, "OUT", a, conn.ListenerOptions{})
			client, err := conn.Dial(t.Context(), func(context.Context) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }, "test")
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			for _, req := range c.requests {
				if _, err := client.Do(t.Context(), req); err != nil {
					t.Fatal(err)
				}
			}
			a.report(hostOf(l.Addr()))
			a.report(hostOf(l.Addr()))
			lines := logs.All()
			if c.warn != (len(lines) > 0) || c.warn && (len(lines) != 1 || !strings.Contains(lines[0].Message, "KAFKA_ADVERTISED_LISTENERS to OUT://")) {
				t.Errorf("the log has %v", lines)
			}
		})
	}
}
