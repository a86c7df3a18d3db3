package moves

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// consequences returns what the cordon of a drain prevents. It lasts after the job, also after a partial one.
func (j *Job) consequences(ctx context.Context, s *Session, v *Survey) consequence.List {
	var cordoned []int32
	left := 0
	for id := range v.Racks {
		switch disks := v.Disks[id]; {
		case disks.AllCordoned():
		case slices.Contains(j.Drain, id) && disks.CanCordon:
			cordoned = append(cordoned, id)
		default: // the controller also places replicas on brokers that are down
			left++
		}
	}
	if len(cordoned) == 0 {
		return nil
	}
	slices.Sort(cordoned)
	tooWide := map[string]bool{}
	for k, p := range v.Partitions {
		if k.Partition == 0 && len(p.Replicas) > left {
			tooWide[k.Topic] = true
		}
	}
	chosen := chosenReplicas(ctx, s, v)
	if left > 0 && chosen <= left && len(tooWide) == 0 {
		return nil
	}
	c := consequence.Consequence{Kind: consequence.Blocks, Subject: human.Join(cordoned, ", "), Of: "brokers", Count: int64(len(cordoned)),
		Basis: fmt.Sprint(left, " ", chosen > left)}
	c.Text = fmt.Sprintf("Only %s left for new partitions, until 'gregor logdir uncordon' undoes the cordon. ", human.Count(left, "broker is", "brokers are"))
	switch {
	case left == 0:
		c.Text += "Topics can no longer be created."
	case chosen > left:
		c.Text += fmt.Sprintf("Topics can no longer be created with the default of %d replicas.", chosen)
	default:
		c.Text += fmt.Sprintf("New topics get at most %s.", human.Count(left, "replica", "replicas"))
	}
	if len(tooWide) > 0 {
		c.Text += fmt.Sprintf(" Partitions can no longer be added to %s with more replicas.", human.Count(len(tooWide), "topic", "topics"))
	}
	return consequence.List{c}
}

// chosenReplicas returns default.replication.factor, or 0 if it is not set or not known. The default follows the brokers.
func chosenReplicas(ctx context.Context, s *Session, v *Survey) int {
	key := prop.DefaultReplicationFactor.Name()
	for _, id := range v.Live {
		if _, answers := v.Disks[id]; answers {
			name := fmt.Sprint(id)
			settings, _ := readConfigs(ctx, s, kmsg.ConfigResourceTypeBroker, []string{name}, key)
			n, _ := strconv.Atoi(settings[name][key])
			return n
		}
	}
	return 0
}

// CheckPreview returns consequence.ErrOutdated if the job would now prevent more than its preview has said.
func (j *Job) CheckPreview(ctx context.Context, cl *kgo.Client, p *Preview) error {
	s, err := Open(ctx, cl)
	if err != nil {
		return err
	}
	v, err := s.Survey(ctx, BriefRetry)
	if err != nil {
		return err
	}
	return j.consequences(ctx, s, v).CheckAgainst(p.Consequences)
}
