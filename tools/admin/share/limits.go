package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"strconv"
	"strings"
	"time"
)

// flagBounds has the keys of the brokers that limit the flags of gregor share create.
var flagBounds = []struct {
	flag      string
	low, high prop.Int
}{
	{"lock-duration", prop.GroupShareMinRecordLockDurationMs, prop.GroupShareMaxRecordLockDurationMs},
	{"delivery-limit", prop.GroupShareMinDeliveryCountLimit, prop.GroupShareMaxDeliveryCountLimit},
}

// defaultMaxRetryDelayMs is the default of gregor.share.retry.backoff.max.ms.
const defaultMaxRetryDelayMs = "900000"

// explainLimit names the flag and its limit, if the coordinator has refused the settings because of a limit. Its own
// message names only keys. It also names the fix for a setting that the brokers do not have.
func explainLimit(ctx context.Context, g *Group, settings map[string]string, refusal error) error {
	if !errors.Is(refusal, kerr.InvalidConfig) {
		return refusal
	}
	if _, key, unknown := strings.Cut(refusal.Error(), "Unknown group config name: "); unknown {
		switch {
		case strings.HasPrefix(key, "gregor."):
			return fmt.Errorf("only gregor has order, retry delays and transactions for queues; leave them out for this cluster: %w", refusal)
		case strings.HasPrefix(key, "errors.deadletterqueue."):
			return fmt.Errorf("these brokers have no dead-letter topics; leave that setting out, or upgrade them: %w", refusal)
		}
		return fmt.Errorf("these brokers are missing a setting; leave it out, or upgrade them: %w", refusal)
	}
	first, most := settings[SettingFlags["retry-delay"]], cmp.Or(settings[SettingFlags["max-retry-delay"]], defaultMaxRetryDelayMs)
	if isLess(most, first) && strings.Contains(refusal.Error(), "greater than") {
		return fmt.Errorf("--retry-delay %s is longer than --max-retry-delay, which is %s; give that flag too, with at least %[1]s", duration(first), duration(most))
	}
	// It is empty if the client may not read them.
	broker, _ := config.Get(ctx, g.coordinator, config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(g.node))}, true)
	for _, b := range flagBounds {
		key := SettingFlags[b.flag]
		if !strings.Contains(refusal.Error(), key) {
			continue
		}
		value, low, high := settings[key], broker[b.low.Name()], broker[b.high.Name()]
		if !isLess(value, low) && !isLess(high, value) {
			return fmt.Errorf("--%s: %w", b.flag, refusal)
		}
		if b.flag == "lock-duration" && isLess(high, value) {
			return fmt.Errorf("--lock-duration %s: the brokers allow at most %s; write --job-timeout %[1]s instead", duration(value), duration(high))
		}
		if strings.HasSuffix(key, ".ms") {
			value, low, high = duration(value), duration(low), duration(high)
		}
		return fmt.Errorf("--%s %s: write a value from %s to %s, or change the brokers' %s and %s", b.flag, value, low, high, b.low.Name(), b.high.Name())
	}
	return refusal
}

// isLess reports whether both texts are numbers, and the first is the smaller one.
func isLess(a, b string) bool {
	x, err1 := strconv.Atoi(a)
	y, err2 := strconv.Atoi(b)
	return err1 == nil && err2 == nil && x < y
}

func duration(ms string) string {
	d, err := time.ParseDuration(ms + "ms")
	if err != nil {
		return ms
	}
	return d.String()
}
