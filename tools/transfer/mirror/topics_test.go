package mirror

import (
	"maps"
	"slices"
	"testing"
)

func TestACopyKeepsItsKeyItsThrottlesAndItsTiers(t *testing.T) {
	present := map[string]string{closingKey: "c/t", "leader.replication.throttled.replicas": "*", "segment.ms": "5",
		"remote.storage.enable": "true", "local.retention.ms": "7", "retention.ms": "8"}
	set, remove := settingsChange(present, map[string]string{"retention.ms": "9", "remote.storage.enable": "false"})
	if !maps.Equal(set, map[string]string{"retention.ms": "9"}) || !slices.Equal(remove, []string{"segment.ms"}) {
		t.Errorf("it sets %v, and removes %v", set, remove)
	}
}
