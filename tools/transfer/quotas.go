package transfer

import (
	"cmp"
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
)

const (
	userEntity, clientEntity = "user", "client-id"
	// noLimit is a value that no client reaches, because Kafka has none that turns a quota off.
	noLimit = 1e12
)

// Quotas returns all quotas, sorted.
func Quotas(ctx context.Context, cl *kgo.Client) ([]quota.Quota, error) {
	found, err := quota.Describe(ctx, cl, nil, false)
	return found, markUnavailable(ctx, cl, kmsg.DescribeClientQuotas, err)
}

// QuotaName returns a text that identifies a quota, such as `producer_byte_rate of user "app"`.
func QuotaName(q quota.Quota) string {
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

func quotaValues(list []quota.Quota) map[string]float64 {
	values := map[string]float64{}
	for _, q := range list {
		values[QuotaName(q)] = q.Value
	}
	return values
}

func setQuota(ctx context.Context, cl *kgo.Client, q quota.Quota, validateOnly bool) error {
	return quota.Alter(ctx, cl, q.Entity, []quota.Quota{q}, nil, validateOnly)
}

// AddQuotas adds the quotas that a cluster lacks, and returns their number.
func AddQuotas(ctx context.Context, cl *kgo.Client, wanted []quota.Quota, execute bool) (missing int, _ error) {
	present, err := Quotas(ctx, cl)
	values := quotaValues(present)
	for _, q := range wanted {
		if _, has := values[QuotaName(q)]; has {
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
		name := QuotaName(q)
		if c.isOwnQuota(q) {
			continue
		}
		value, has := values[name]
		isCopied := has && value == q.Value
		if !isCopied && c.mayHaveMoved(q.Entity[userEntity]) {
			c.leave("The quota %s differs on the source, and is not copied, because its clients may have moved with their topics.", name)
			continue
		}
		if err := c.exemptSelf(ctx, q, values); err != nil {
			return err
		}
		if isCopied {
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

func (c *accessCopy) isOwnQuota(q quota.Quota) bool {
	id := q.Entity[clientEntity]
	return c.ClientID != "" && id != nil && *id == c.ClientID
}

// exemptSelf sets a more specific quota for this client if a copied quota would apply to it. A limit that the operator has set
// for the client id keeps its value. `present` has the destination's quotas by name, and is updated.
func (c *accessCopy) exemptSelf(ctx context.Context, copied quota.Quota, present map[string]float64) error {
	user, hasUser := copied.Entity[userEntity]
	client, hasClient := copied.Entity[clientEntity]
	matchesUser := user == nil || *user == cmp.Or(c.Login, "ANONYMOUS")
	applies := (hasUser || hasClient) && matchesUser && client == nil
	if c.ClientID == "" || !applies || !slices.Contains(copied.Entity.Keys(), copied.Key) {
		return nil
	}
	own := quota.Quota{Entity: quota.Entity{clientEntity: &c.ClientID}, Key: copied.Key}
	own.Value = cmp.Or(present[QuotaName(own)], noLimit)
	if c.Login != "" {
		user = &c.Login
	}
	if hasUser {
		own.Entity[userEntity] = user
	}
	name := QuotaName(own)
	if _, has := present[name]; has {
		return nil
	}
	if err := setQuota(ctx, c.destination, own, !c.Execute); err != nil {
		return fmt.Errorf("set the quota %s: %w", name, err)
	}
	present[name] = own.Value
	c.changed("set the quota %s, so that no copied quota slows the mirror down", name)
	return nil
}

func (c *accessCopy) removeQuotas(ctx context.Context, present []quota.Quota, wanted map[string]float64) error {
	for _, q := range present {
		name := QuotaName(q)
		if _, stays := wanted[name]; stays || c.isOwnQuota(q) {
			continue
		}
		if err := quota.Alter(ctx, c.destination, q.Entity, nil, []string{q.Key}, !c.Execute); err != nil {
			return fmt.Errorf("remove the quota %s: %w", name, err)
		}
		c.changed("remove the quota %s", name)
	}
	return nil
}
