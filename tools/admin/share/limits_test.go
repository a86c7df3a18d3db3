package share

import (
	"fmt"
	"github.com/twmb/franz-go/pkg/kerr"
	"strings"
	"testing"
)

// The refusals have the words of Apache Kafka 4.3.
func TestUnknownSettingHasAFix(t *testing.T) {
	for key, want := range map[string]string{
		"errors.deadletterqueue.copy.record.enable": "no dead-letter topics",
		"gregor.share.retry.backoff.ms":             "only gregor has",
		"share.delivery.count.limit":                "are missing a setting",
	} {
		refusal := fmt.Errorf("%w Unknown group config name: %s", kerr.InvalidConfig, key)
		if err := explainLimit(t.Context(), nil, nil, refusal); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
