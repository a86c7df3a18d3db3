package moves

import (
	"context"
	"errors"
	"fmt"
	"github.com/twmb/franz-go/pkg/kerr"
	"strings"

	"github.com/gregorbroker/gregor/tools/human"
)

const cordonedDirs = "cordoned.log.dirs"

// cordon keeps new partitions off the brokers that are drained (KIP-1066).
func (r *run) cordon(ctx context.Context, v *Survey) error {
	var ofRack []int32
	for _, id := range r.job.Drain {
		disks, answered := v.Disks[id]
		undo := fmt.Sprintf("gregor logdir uncordon --broker %d", id)
		dirs := disks.Cordoned()
		wasPartly := len(dirs) > 0 && !disks.AllCordoned()
		if wasPartly {
			undo = fmt.Sprintf("gregor config set broker %d %s=%s", id, cordonedDirs, strings.Join(dirs, ","))
		}
		var err error
		switch {
		case !v.IsLive(id):
			if _, registered := v.Racks[id]; registered {
				r.out.Warn("broker %d is down and cannot be cordoned, so new topics may use it until it is unregistered", id)
			}
			continue
		case answered && !disks.CanCordon:
			r.out.Warn("broker %d is older than Kafka 4.3 and cannot be cordoned, so new topics may use it", id)
			continue
		case !disks.AllCordoned():
			err = r.s.Retry(ctx, BriefRetry, func() error { return r.s.ChangeBrokers(ctx, []int32{id}, Settings{cordonedDirs: "*"}) })
		}
		if errors.Is(err, kerr.InvalidConfig) { // the metadata version is too old
			r.out.Warn("new topics may use a drained broker, because it cannot be cordoned: %v", err)
			continue
		}
		if err != nil {
			return fmt.Errorf("cordon %w", err)
		}
		if r.job.Rack != "" && !wasPartly {
			ofRack = append(ofRack, id)
			continue
		}
		r.out.Say(Entry{Kind: "cordoned", Message: fmt.Sprintf("Broker %d is cordoned: it gets no new partitions. To undo the drain, run '%s', then 'gregor cluster balance'.", id, undo)})
	}
	if ofRack != nil {
		const text = "These brokers of rack %s are cordoned, and get no new partitions: %s. " +
			"To undo the drain, run 'gregor logdir uncordon --rack %[1]s', then 'gregor cluster balance'."
		r.out.Say(Entry{Kind: "cordoned", Message: fmt.Sprintf(text, human.Text(r.job.Rack), human.Some(ofRack))})
	}
	return nil
}
