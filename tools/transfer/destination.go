package transfer

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// Destination is a cluster that accepts batches at their offsets.
type Destination struct {
	Brokers  []int32           // that run
	HasStore bool              // all of them have remote storage
	Defaults map[string]string // of a new topic
}

// CheckDestination checks that every broker accepts copied batches from this user, and reads what new topics depend on.
func CheckDestination(ctx context.Context, cl *kgo.Client) (Destination, error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return Destination{}, err
	}
	d := Destination{HasStore: true}
	for _, b := range cluster.Brokers {
		if err := d.addBroker(ctx, cl.Broker(int(b.NodeID)), b.NodeID); err != nil {
			return Destination{}, err
		}
	}
	if err := checkRights(ctx, cl); err != nil {
		return Destination{}, err
	}
	d.Defaults, err = topic.Defaults(ctx, cl, "gregor-restore-"+rand.Text())
	return d, err
}

func (d *Destination) addBroker(ctx context.Context, broker kmsg.Requestor, id int32) error {
	versions, err := admin.Versions(ctx, broker, extensions.GregorPeer)
	if err != nil {
		return fmt.Errorf("broker %d: %w", id, err)
	}
	if !extensions.Supports(extensions.PeerOf(versions), extensions.GregorPeer) {
		return logread.Permanent(fmt.Errorf("broker %d runs Apache Kafka, which cannot give records "+
			"their old offsets; all brokers must run gregor", id))
	}
	settings, err := tiered.Settings(ctx, broker, id)
	if err != nil {
		return fmt.Errorf("broker %d: %w", id, err)
	}
	d.Brokers = append(d.Brokers, id)
	d.HasStore = d.HasStore && settings.HasRemoteStore()
	return nil
}

// checkRights asks for the keys of an unknown user, which needs the same rights as restored batches. A later refusal would
// leave topics that refuse producers.
func checkRights(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: rand.Text()}}
	extensions.CredentialTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
