package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	logins "github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

const askTimeout = time.Minute

var errUnreachable = errors.New("cannot ask the running cluster")

// runningCluster is a connection to the cluster of a folder, as a super user.
type runningCluster struct {
	ctx     context.Context
	client  *kgo.Client
	brokers []kmsg.DescribeClusterResponseBroker // also the stopped ones
}

// ask calls use with a connection. It tries the administrator's files, and then the nodes' own login, which also works
// when the administrator's password is lost.
func (p *Plan) ask(use func(*runningCluster) error) error {
	var clients []map[string]string
	for _, name := range []string{JavaFile, ExternalJavaFile} {
		if props, err := properties.ReadClientFile(p.path(path.Join(AdminFolder, name))); err == nil {
			clients = append(clients, props)
		}
	}
	asNode := javaFile(p.before, BrokerPort, login{}, p.authority.trusted).
		with("sasl.mechanism", sasl.Plain).
		with(jaasKey, p.before.nodeLogin.module(nil))
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	var first error
	for _, props := range append(clients, asNode.values()) {
		c, err := p.connect(ctx, props)
		if err == nil {
			defer c.client.Close()
			return use(c)
		}
		first = cmp.Or(first, err)
	}
	return fmt.Errorf("%w: %w", errUnreachable, first)
}

func (p *Plan) connect(ctx context.Context, props map[string]string) (*runningCluster, error) {
	security, err := logins.Command(props)
	if err != nil {
		return nil, err
	}
	servers := splitList(props[serversKey])
	if len(servers) == 0 {
		return nil, fmt.Errorf("the administrator's file has no %s", serversKey)
	}
	dialer := &conn.Dialer{Security: security, Timeout: dial.Timeout, Connect: p.request.Connect}
	found, err := dial.Check(ctx, dialer, servers, dial.Options{Notice: func(string, ...any) {}})
	if err != nil {
		return nil, err
	}
	client, err := found.Open(servers)
	if err != nil {
		return nil, err
	}
	described, err := admin.DescribeCluster(ctx, client, admin.AllBrokers)
	if err == nil && described.ClusterID != p.Cluster.ID {
		err = fmt.Errorf("the cluster %s answers at %s, but this directory belongs to %s",
			described.ClusterID, props[serversKey], p.Cluster.ID)
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	return &runningCluster{ctx, client, described.Brokers}, nil
}

// check is ask for a precondition, which Request.Force skips.
func (p *Plan) check(precondition func(*runningCluster) error) error {
	if p.request.Force {
		return nil
	}
	err := p.ask(precondition)
	if errors.Is(err, errUnreachable) {
		return fmt.Errorf("%w; if the cluster is down, --force skips this check", err)
	}
	return err
}

// members returns the ids of the registered brokers and of the voters.
func (c *runningCluster) members() (brokers, voters []int, _ error) {
	for _, b := range c.brokers {
		brokers = append(brokers, int(b.NodeID))
	}
	state, err := quorum.Ask(c.ctx, c.client)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	for _, r := range state.Replicas {
		if r.Role != "observer" {
			voters = append(voters, int(r.Node))
		}
	}
	return brokers, voters, nil
}

// refuseOtherNodes fails if the running cluster has a node that its folder lacks.
func (c *runningCluster) refuseOtherNodes(known Cluster) error {
	brokers, voters, err := c.members()
	for _, id := range slices.Concat(brokers, voters) {
		if !slices.ContainsFunc(known.Nodes, func(n Node) bool { return n.ID == id }) {
			return fmt.Errorf("the running cluster has a node %d, which this directory does not have: "+
				"collect the files of all nodes for --recover; if that node is gone for good, add --force", id)
		}
	}
	return err
}

// reports returns the report of each node that answers, by its id. The brokers relay those of the controllers.
func (c *runningCluster) reports(controllers []Node) map[int]extensions.NodeReport {
	get := func(broker int32, relay []ids.NodeID) []extensions.NodeReport {
		ctx, cancel := context.WithTimeout(c.ctx, askTimeout/4)
		defer cancel()
		wanted := extensions.ReportRequest{ReadsFiles: true, Relay: relay}
		// Callers name a silent node.
		answer, _, _ := extensions.GetReport.Send(ctx, c.client.Broker(int(broker)).Request, wanted)
		return answer.Reports
	}
	ofBrokers := make([][]extensions.NodeReport, len(c.brokers))
	parallel.For(len(c.brokers), len(c.brokers), func(i int) {
		if b := c.brokers[i]; !b.IsFenced {
			ofBrokers[i] = get(b.NodeID, nil)
		}
	})
	all := slices.Concat(ofBrokers...)
	var relay []ids.NodeID
	for _, n := range controllers {
		if !n.isBroker() {
			relay = append(relay, ids.NodeID(n.ID))
		}
	}
	if len(all) > 0 && len(relay) > 0 {
		all = append(all, get(int32(all[0].Node), relay)...)
	}
	byID := map[int]extensions.NodeReport{}
	for _, report := range all {
		byID[int(report.Node)] = report
	}
	return byID
}
