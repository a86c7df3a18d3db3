package registry

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// Records of other topics keep their schema ids when _schemas is deleted or loses records. So brokers copy its highest id to
// the cluster's metadata. They copy only committed ids, so a topic with a lower highest id has lost records.

const (
	// recordInterval limits the changes of the metadata, which every node applies.
	recordInterval = 10 * time.Second
	// refusalPause keeps a broker without the permission from filling the audit log.
	refusalPause = 10 * time.Minute
	// unrecordedIDs is far more than a registry gives out before the metadata has them.
	unrecordedIDs = 100_000
)

// recordedID returns the highest id that the metadata has, or 0.
func recordedID(img *image.Image) int32 {
	text := img.Configs.Of(image.Resource{Type: image.BrokerResource})[prop.GregorRegistryHighestID.Name()]
	id, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 32) // the controller has checked the value
	return int32(id)
}

// compareHighestIDs sets lostID. The image must be older than the reader's request for the end of the topic.
func (r *reader) compareHighestIDs(img *image.Image) {
	recorded, stored := recordedID(img), r.state.HighestStoredID()
	if recorded <= stored {
		r.lostID = 0
		return
	}
	if r.lostID != recorded {
		r.store.o.Logger.Error("The topic "+ids.SchemasTopic+" was deleted or has lost schemas, so their records cannot be decoded: undelete or restore it, or import the schemas. New schemas get higher ids",
			zap.Int32("highest_id_given_out", recorded), zap.Int32("highest_id_in_the_topic", stored))
	}
	r.lostID = recorded
}

// skipLostIDs stores a record that keeps the lost ids in use, and returns a later view. The holder of the writer's turn calls it.
func (s *Store) skipLostIDs(ctx context.Context, v *view) (*view, error) {
	if _, _, err := s.writeAt(ctx, v, []subjects.Record{subjects.SkipIDsAfter(v.lostID, unrecordedIDs)}); err != nil {
		return nil, err
	}
	_, err := s.Sync(ctx)
	return s.current.Load(), err
}

// recordHighestIDs runs until Close. If a slow broker overwrites a higher id, the next round corrects that.
func (s *Store) recordHighestIDs() {
	for {
		select {
		case <-s.unrecorded:
		case <-s.ctx.Done():
			return
		}
		id, key := s.Known().HighestStoredID(), prop.GregorRegistryHighestID.Name()
		if id <= recordedID(s.o.Image()) {
			continue
		}
		pause := recordInterval
		err := s.configure(s.ctx, kmsg.ConfigResourceTypeBroker, "", key, strconv.Itoa(int(id)))
		if refusal, ok := errors.AsType[*kerr.Error](err); ok && !refusal.Retriable {
			s.o.Logger.Warn("Schema ids can repeat if "+ids.SchemasTopic+" is lost, because the controller refuses to set "+key+": allow the brokers ALTER_CONFIGS on the cluster", zap.Error(err))
			pause = refusalPause
		}
		sleep.For(s.ctx, pause)
	}
}
