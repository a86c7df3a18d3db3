package share

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// PausedKey is a state of a group, and no part of its definition. Only PauseChange and the mirror set it.
var PausedKey = prop.GregorSharePaused.Name()

const (
	// pauseTimeout is the time in which each broker must show a pause or its end.
	pauseTimeout      = 10 * time.Second
	pausePollInterval = 20 * time.Millisecond
)

// PauseChange is the result of gregor share pause and resume. Its JSON names must not change, because scripts use them.
type PauseChange struct {
	Group     string `json:"group"`
	IsPaused  bool   `json:"paused"`
	WasPaused bool   `json:"wasPaused"`
	// Silent are the brokers that have not answered. They apply the change when they get the metadata.
	Silent       []int32          `json:"silentBrokers,omitempty"`
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

// SetPaused pauses or resumes a share group, and waits until the brokers show the change. It also removes the pause
// that Kafka's tools leave behind when they delete a group.
func SetPaused(ctx context.Context, cl *kgo.Client, g *Group, isPaused, dryRun bool) (PauseChange, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return PauseChange{}, err
	}
	out := PauseChange{Group: g.name, IsPaused: isPaused, WasPaused: configs.IsPaused(own)}
	if !g.exists && !out.WasPaused {
		return out, errNoGroup
	}
	set, remove := map[string]string{PausedKey: "true"}, []string(nil)
	if !isPaused {
		set, remove = nil, []string{PausedKey}
	}
	if err := config.Alter(ctx, g.coordinator, g.resource(), set, remove, dryRun); err != nil {
		return out, err
	}
	if dryRun {
		out.Consequences = out.consequences(own)
		return out, nil
	}
	return out, admin.Partial(out.await(ctx, cl, g))
}

func (c *PauseChange) consequences(own map[string]string) (list consequence.List) {
	if c.IsPaused == c.WasPaused {
		return nil
	}
	text := "The workers get jobs again. Delayed jobs wait until their delay ends, unless you retry all of them."
	if c.IsPaused {
		text = "Until you resume the queue, its workers get no jobs. Running jobs finish, and use up no delivery if they fail."
	}
	list = append(list, consequence.Noted(c.Group, "%s", text))
	if ms, _ := strconv.ParseInt(own[prop.GregorShareMaxAgeMs.Name()], 10, 64); ms > 0 {
		list = append(list, consequence.Noted(c.Group, "Jobs that are older than %v at the resume are given up then. "+
			"To keep them, raise --max-age of 'gregor share create' first.", time.Duration(ms)*time.Millisecond))
	}
	return list
}

// await asks all brokers, because each may come to lead a partition of the group.
func (c *PauseChange) await(ctx context.Context, cl *kgo.Client, g *Group) error {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return fmt.Errorf("the change is stored, but the brokers cannot be asked for it: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	nodes := cluster.IDs()
	results := make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, id := range nodes {
		asking.Go(func() { results[i] = c.awaitBroker(ctx, cl.Broker(int(id)), g) })
	}
	asking.Wait()
	var late []error
	for i, err := range results {
		if err == errLateBroker {
			late = append(late, fmt.Errorf("broker %d: %w", nodes[i], err))
		} else if err != nil {
			c.Silent = append(c.Silent, nodes[i])
		}
	}
	return errors.Join(late...)
}

var errLateBroker = errors.New("the change is stored, but this broker has not applied it; 'gregor doctor' shows why")

// awaitBroker returns errLateBroker if the broker has answered only with the old value.
func (c *PauseChange) awaitBroker(ctx context.Context, broker *kgo.Broker, g *Group) error {
	own, err := config.Get(ctx, broker, g.resource(), false)
	if err != nil {
		return err
	}
	for err != nil || configs.IsPaused(own) != c.IsPaused {
		if admin.Pause(ctx, pausePollInterval) != nil {
			return errLateBroker
		}
		own, err = config.Get(ctx, broker, g.resource(), false)
	}
	return nil
}

// isPaused needs only DESCRIBE on the group, unlike its settings.
func (g *Group) isPaused(ctx context.Context) (bool, error) {
	req := offsetsRequest(g.name)
	req.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{} // nil would ask for all offsets
	extensions.PausedTag.Set(&req.Groups[0].UnknownTags)
	resp, err := req.RequestWith(ctx, g.coordinator)
	if err != nil {
		return false, err
	}
	only, err := admin.Only(resp.Groups)
	return err == nil && extensions.PausedTag.In(&only.UnknownTags), err
}
