package share

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/config"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
)

// Reader is a share group with its progress in one topic.
type Reader struct {
	Group, Topic string
	Unfinished   int64 // jobs, including scheduled ones; -1 if the number is not known
	IsHeld       bool  // a hold keeps these jobs beyond retention.ms
	IsOrdered    bool  // false if the user may not read its settings
}

// AllReaders returns the Readers of all share groups that the user may describe. After an error, some are missing.
func AllReaders(ctx context.Context, cl *kgo.Client) ([]Reader, error) {
	listed, unlisted := groups.List(ctx, cl)
	var names []string
	for _, g := range listed {
		if g.IsShare() {
			names = append(names, g.Group)
		}
	}
	readers, err := Readers(ctx, cl, names)
	return readers, cmp.Or(unlisted, err)
}

// Readers returns an element for each topic of the named groups, which need not exist.
func Readers(ctx context.Context, cl *kgo.Client, names []string) (out []Reader, err error) {
	key := prop.GregorShareOrder.Name()
	for some := range slices.Chunk(names, config.ResourcesPerRequest) {
		settings, failed := config.Ask(ctx, cl, kmsg.ConfigResourceTypeGroupConfig, some, key)
		err = cmp.Or(err, failed)
		isOrdered := map[string]bool{}
		for _, s := range settings {
			isOrdered[s.ResourceName] = cmp.Or(strings.TrimSpace(config.Values(&s)[key]), "none") != "none"
			if s.ErrorCode != kerr.GroupAuthorizationFailed.Code {
				err = cmp.Or(err, kerr.ErrorForCode(s.ErrorCode))
			}
		}
		offsets := AskOutlooks(ctx, cl, some...)
		for _, name := range some {
			if !errors.Is(offsets[name].Err, kerr.GroupIDNotFound) {
				err = cmp.Or(err, offsets[name].Err)
			}
			for _, t := range offsets[name].Topics {
				r := Reader{Group: name, Topic: t.Topic, IsOrdered: isOrdered[name]}
				r.count(t.Partitions)
				out = append(out, r)
			}
		}
	}
	return out, err
}

func (r *Reader) count(partitions []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) {
	isKnown := true
	for _, p := range partitions {
		outlook, _ := extensions.OutlookTag.Get(&p.UnknownTags)
		r.Unfinished += max(p.Lag, 0) + outlook.Scheduled
		r.IsHeld = r.IsHeld || outlook.IsHeld || outlook.HeldMs > 0 || p.ErrorCode != 0
		isKnown = isKnown && p.ErrorCode == 0 && (p.Lag >= 0 || p.StartOffset < 0)
	}
	if !isKnown {
		r.Unfinished = -1
	}
}
