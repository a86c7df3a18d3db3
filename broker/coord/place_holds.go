package coord

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A queue gets its hold on a topic when a client with READ on that topic sets the queue's offsets or fetches its jobs.
// A subscription needs only DESCRIBE, and makes no hold.

const (
	// maxWantedHolds is the length of the queue of Want. The next fetch repeats a request that does not fit.
	maxWantedHolds = 64
	// holdsPerRequest is below the controller's limit of records.
	holdsPerRequest = 5000
	// plainGroupTimeout limits the wait for a group that is probably no queue.
	plainGroupTimeout = time.Second
)

var errNoHolds = errors.New("the active controller stores no holds: upgrade it to this gregor")

// Lacking returns those topics on which a share group has no hold. Only the controller knows for sure whether the group
// is a queue: a client that has just made it one may be faster than this broker's metadata.
func (h *Holds) Lacking(group string, topics []ids.TopicID) []ids.TopicID {
	stored := h.stored.Load()
	if !stored.IsQueue(group) && !h.Image().Cluster.StoreHolds() {
		return nil
	}
	return slices.DeleteFunc(topics, func(id ids.TopicID) bool { return stored.Has(group, id) })
}

// Want places a missing hold in the background. It does not wait, and costs a lookup if the hold exists.
func (h *Holds) Want(group string, topic ids.TopicID) {
	if stored := h.stored.Load(); stored.Has(group, topic) || !stored.IsQueue(group) {
		return
	}
	select {
	case h.wanted <- extensions.HoldRequest{Queue: group, Topics: []ids.TopicID{topic}}:
	default:
	}
}

func (h *Holds) placeWanted() {
	for {
		select {
		case <-h.ctx.Done():
			return
		case w := <-h.wanted:
			if err := h.send(holdsTimeout, w.Queue, h.Lacking(w.Queue, w.Topics), false); err != nil {
				sleep.For(h.ctx, holdsRetry)
			}
		}
	}
}

// Place waits until the holds are stored. A controller that cannot store any is no error, because it may stay for long.
// A group that is no queue keeps working without a controller.
func (h *Holds) Place(group string, topics []ids.TopicID) error {
	timeout := holdsTimeout
	if !h.stored.Load().IsQueue(group) {
		timeout = plainGroupTimeout
	}
	if err := h.send(timeout, group, topics, false); !errors.Is(err, errNoHolds) && h.stored.Load().IsQueue(group) {
		return err
	}
	return nil
}

// migrate stores the marker and the holds of the unmarked queues. The answers must be later than img. If all brokers of
// that image place holds, each state either is in the answers, or has its hold already. One broker is enough for this.
func (h *Holds) migrate(img *image.Image) {
	unmarked := h.stored.Load().Unmarked()
	stateTopic := img.Topics.ByName(ids.ShareStateTopic)
	if len(unmarked) == 0 || stateTopic != nil && stateTopic.Partitions[0].Leader != h.Node || !img.Cluster.StoreHolds() {
		return
	}
	topics := map[string]map[ids.TopicID]bool{}
	for _, queue := range unmarked {
		topics[queue] = map[ids.TopicID]bool{}
	}
	for _, a := range h.answers {
		for _, s := range a.Starts {
			if topics[s.Group] != nil {
				topics[s.Group][s.TopicID] = true
			}
		}
	}
	for _, queue := range unmarked {
		if h.send(holdsTimeout, queue, slices.Collect(maps.Keys(topics[queue])), true) != nil {
			return
		}
	}
}

func (h *Holds) send(timeout time.Duration, queue string, topics []ids.TopicID, migrates bool) error {
	for len(topics) > 0 || migrates {
		n := min(len(topics), holdsPerRequest)
		isLast := n == len(topics)
		if err := h.request(timeout, extensions.HoldRequest{Queue: queue, Topics: topics[:n], Migrates: migrates && isLast}); err != nil {
			h.warn(queue, err)
			return err
		}
		if isLast {
			break
		}
		topics = topics[n:]
	}
	return nil
}

// warn is silent about an unmarked queue, which holds its topics without a stored hold.
func (h *Holds) warn(queue string, err error) {
	if stored := h.stored.Load(); h.ctx.Err() == nil && stored.IsQueue(queue) && !slices.Contains(stored.Unmarked(), queue) {
		h.logger.Warn("The hold of a queue is not stored, so retention may delete its unfinished jobs", zap.String("group", queue), zap.Error(err))
	}
}

func (h *Holds) request(timeout time.Duration, asked extensions.HoldRequest) error {
	ctx, cancel := context.WithTimeout(h.ctx, timeout)
	defer cancel()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	// A resource without changes has no effect, and carries the errors.
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: asked.Queue}}
	extensions.PlaceHoldsTag.Set(&req.UnknownTags, asked)
	answer, err := h.controller(ctx, req)
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.IncrementalAlterConfigsResponse)
	if extensions.PlaceHoldsTag.In(&resp.UnknownTags) {
		return nil
	}
	for _, r := range resp.Resources {
		if r.ErrorCode != 0 && r.ErrorCode != kerr.GroupAuthorizationFailed.Code { // only a controller without holds checks the group
			return kerr.ErrorForCode(r.ErrorCode)
		}
	}
	return errNoHolds
}
