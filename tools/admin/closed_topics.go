package admin

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

var (
	// Restoring has the settings of a topic while gregor restore fills it. The topic is closed, and loses no record.
	Restoring = keepingRecords(prop.GregorMirrorSource.Name(), extensions.FromBackup)
	// RestoringBySize replaces Restoring in a cluster that cannot close topics.
	RestoringBySize = keepingRecords(prop.MaxMessageBytes.Name(), "0")
)

func keepingRecords(key, value string) map[string]string {
	return map[string]string{key: value, prop.CleanupPolicy.Name(): "delete", prop.RetentionMs.Name(): "-1", prop.RetentionBytes.Name(): "-1"}
}

// IsRestoring reports whether gregor restore has closed a topic with these settings, and has not finished it.
func IsRestoring(configs map[string]string) bool {
	return configs[prop.GregorMirrorSource.Name()] == extensions.FromBackup || HasSettings(configs, RestoringBySize)
}

// HasSettings reports whether configs has all wanted values.
func HasSettings(configs, wanted map[string]string) bool {
	for key, value := range wanted {
		if configs[key] != value {
			return false
		}
	}
	return true
}

// ClosedError means that a topic refuses producers.
type ClosedError struct {
	Topic string
	// Source is the topic's gregor.mirror.source, or "" if the user may not see it.
	Source string
}

func (e ClosedError) Error() string {
	switch e.Source {
	case "":
		return fmt.Sprintf("topic %s refuses producers with POLICY_VIOLATION, as it does while it is restored or mirrored: "+
			"an administrator can see the cause with 'gregor topic describe %[1]s'", e.Topic)
	case extensions.FromBackup:
		return fmt.Sprintf("topic %s is closed while it is restored from a backup: wait for 'gregor restore', "+
			"or run it again if it has exited", e.Topic)
	}
	return fmt.Sprintf("topic %s is closed, because it has %s: write to the cluster that it copies, or open it with 'gregor mirror promote'",
		e.Topic, prop.GregorMirrorSource)
}
