package configs

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// QueueKeyPrefix begins the keys of a group that only a queue can have, and gregor.share.paused.
const QueueKeyPrefix = "gregor.share."

// IsQueue reports whether a group with these settings of its own is a queue.
func IsQueue(own map[string]string) bool { return IsMarkedQueue(own) || IsUnmarkedQueue(own) }

// IsMarkedQueue reports whether the settings contain gregor.share.queue=true.
func IsMarkedQueue(own map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(own[prop.GregorShareQueue.Name()]), "true")
}

// IsUnmarkedQueue reports whether a release without gregor.share.queue has stored the settings of a queue. The brokers
// migrate such a queue when all of them are upgraded (broker/coord/holds.go).
func IsUnmarkedQueue(own map[string]string) bool {
	_, hasMarker := own[prop.GregorShareQueue.Name()]
	return !hasMarker && HasQueueOption(own)
}

// IsPaused reports whether the settings contain gregor.share.paused=true. Any share group can be paused.
func IsPaused(own map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(own[prop.GregorSharePaused.Name()]), "true")
}

// HasQueueOption reports whether a key other than gregor.share.queue needs the group to be a queue.
func HasQueueOption(own map[string]string) bool {
	for key := range own {
		if strings.HasPrefix(key, QueueKeyPrefix) && key != prop.GregorShareQueue.Name() && key != prop.GregorSharePaused.Name() {
			return true
		}
	}
	return false
}
