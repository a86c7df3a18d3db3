package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Quotas returns all quotas, sorted.
func Quotas(ctx context.Context, cl *kgo.Client) (out []archive.Quota, _ error) {
	found, err := quota.Describe(ctx, cl, nil, false)
	for _, q := range found {
		out = append(out, archive.Quota{Entity: q.Entity, Key: q.Key, Value: q.Value})
	}
	return out, markUnavailable(ctx, cl, kmsg.DescribeClientQuotas, err)
}

// quotaName returns a text that identifies a quota, such as `producer_byte_rate of user "app"`.
func quotaName(q archive.Quota) string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		if name := q.Entity[kind]; name == nil {
			parts = append(parts, "the default "+kind)
		} else {
			parts = append(parts, kind+" "+strconv.Quote(*name))
		}
	}
	return q.Key + " of " + strings.Join(parts, " and ")
}

func quotaValues(list []archive.Quota) map[string]float64 {
	values := map[string]float64{}
	for _, q := range list {
		values[quotaName(q)] = q.Value
	}
	return values
}

func setQuota(ctx context.Context, cl *kgo.Client, q archive.Quota, validateOnly bool) error {
	return quota.Alter(ctx, cl, q.Entity, []quota.Quota{{Key: q.Key, Value: q.Value}}, nil, validateOnly)
}

// AddQuotas adds the quotas that a cluster lacks, and returns their number.
func AddQuotas(ctx context.Context, cl *kgo.Client, wanted []archive.Quota, execute bool) (missing int, _ error) {
	present, err := Quotas(ctx, cl)
	values := quotaValues(present)
	for _, q := range wanted {
		if _, has := values[quotaName(q)]; has {
			continue
		}
		missing++
		if err == nil && execute {
			err = setQuota(ctx, cl, q, false)
		}
	}
	return missing, err
}

func (c *accessCopy) copyQuotas(ctx context.Context) error {
	wanted, err := Quotas(ctx, c.source)
	if err != nil {
		return c.unread("quotas", "DESCRIBE_CONFIGS", err)
	}
	present, err := Quotas(ctx, c.destination)
	if err != nil {
		return fmt.Errorf("the destination's quotas: %w", err)
	}
	values := quotaValues(present)
	for _, q := range wanted {
		name := quotaName(q)
		if value, has := values[name]; has && value == q.Value {
			continue
		}
		switch err := setQuota(ctx, c.destination, q, !c.Execute); {
		case errors.Is(err, kerr.InvalidRequest): // a vendor's kind of quota
			c.leave("The quota %s is not copied: %v.", name, err)
		case err != nil:
			return fmt.Errorf("set the quota %s: %w", name, err)
		default:
			c.changed("set the quota %s to %s", name, strconv.FormatFloat(q.Value, 'f', -1, 64))
		}
	}
	if !c.Remove {
		return nil
	}
	return c.removeQuotas(ctx, present, quotaValues(wanted))
}

func (c *accessCopy) removeQuotas(ctx context.Context, present []archive.Quota, wanted map[string]float64) error {
	for _, q := range present {
		name := quotaName(q)
		if _, stays := wanted[name]; stays {
			continue
		}
		if err := quota.Alter(ctx, c.destination, q.Entity, nil, []string{q.Key}, !c.Execute); err != nil {
			return fmt.Errorf("remove the quota %s: %w", name, err)
		}
		c.changed("remove the quota %s", name)
	}
	return nil
}
