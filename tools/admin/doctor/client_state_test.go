package doctor

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
)

func groupsPileUp(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}, Properties: map[string]string{"gregor.client.state.max.bytes": "10000"}})
	for i := range 3 {
		adm := kadm.NewClient(p.client(kgo.ClientID(fmt.Sprint("report-", i))))
		p.eventually(func() error {
			return adm.CommitAllOffsets(p.ctx, fmt.Sprint("g", i), kadm.Offsets{"t": {0: {Topic: "t"}}})
		})
	}
	p.has(`3 groups .* creator is client id report-\*, address 127`, ClientStateGrows)
	p.run(ConfigCommand, "set broker gregor.client.state.max.bytes=3000")
	p.has("gregor group delete", ClientStateFull)
	deleted, err := kadm.NewClient(p.cl).DeleteGroups(p.ctx, "g0", "g1", "g2")
	p.must(errors.Join(err, deleted.Error()))
	p.has("")
}

func repliesPileUp(p *examined) {
	p.start(gregortest.ClusterOptions{Properties: map[string]string{"queued.max.request.bytes": "16000000", "socket.request.max.bytes": "16000000", "gregor.slow.connections.after.ms": "6000"}})
	req := &kmsg.DescribeGroupsRequest{}
	for i := range 500 { // the reply repeats the names, and does not fit into the socket
		req.Groups = append(req.Groups, fmt.Sprint(i, strings.Repeat("g", 30_000)))
	}
	nc, err := net.Dial("tcp", p.address)
	p.must(err)
	defer nc.Close()
	_, err = nc.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("asleep")).AppendRequest(nil, req, 1))
	p.must(err)
	p.has("client id asleep", RepliesUnread)
}
