package quorum

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
)

// askAnyNode is Ask for bootstrap servers that may be brokers or controllers (KIP-919).
func askAnyNode(ctx context.Context, o client.Options, cl *kgo.Client) (*State, error) {
	for _, seed := range cl.SeedBrokers() {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "1"
		versions, err := req.RequestWith(ctx, seed)
		if err != nil {
			continue
		}
		if slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.Vote) }) {
			return askActive(ctx, o, seed)
		}
		break
	}
	return Ask(ctx, cl)
}

// askActive asks the active controller, which another controller names.
func askActive(ctx context.Context, o client.Options, controller kmsg.Requestor) (*State, error) {
	const controllerEndpoints = 2
	known, err := (&kmsg.DescribeClusterRequest{EndpointType: controllerEndpoints}).RequestWith(ctx, controller)
	if err == nil {
		err = config.NewError(known.ErrorCode, known.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(known.Brokers, func(n kmsg.DescribeClusterResponseBroker) bool { return n.NodeID == known.ControllerID })
	if i < 0 {
		return nil, errors.New("this controller knows no active controller: start a majority of the controllers, or try again; if most are lost, run gregor quorum recover")
	}
	o.Brokers = []string{net.JoinHostPort(known.Brokers[i].Host, strconv.Itoa(int(known.Brokers[i].Port)))}
	cl, err := o.Open()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	return Ask(ctx, cl.SeedBrokers()[0])
}
