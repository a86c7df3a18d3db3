package configs

import "strconv"

// TopicSpec holds the settings of a topic that is created automatically.
type TopicSpec struct {
	Partitions        int32 // -1: the controller's default
	ReplicationFactor int16 // -1: the controller's default
	Configs           map[string]string
	// ReplicationKey is the configuration key that sets ReplicationFactor. It is used in error messages.
	ReplicationKey string
}

// RemoteMetadataSpec returns the settings of __remote_log_metadata. It has the given number of replicas unless a property sets it.
func (v *Values) RemoteMetadataSpec(replicas int64) TopicSpec {
	setting := func(name string, otherwise int64) int64 {
		if n, set := v.RemoteMetadataSetting(name); set {
			return n
		}
		return otherwise
	}
	replicas = setting(RemoteMetadataReplicas, replicas)
	return TopicSpec{
		Partitions:        int32(setting(RemoteMetadataPartitions, 50)),
		ReplicationFactor: int16(replicas),
		ReplicationKey:    v.RemoteMetadataKey(RemoteMetadataReplicas),
		// Local segments are deleted after a record says that they are copied, so neither the defaults of the broker nor a
		// loss of power must remove it.
		Configs: map[string]string{"cleanup.policy": "delete", "remote.storage.enable": "false", "retention.bytes": "-1", "unclean.leader.election.enable": "false",
			"flush.messages":      "1",
			"retention.ms":        strconv.FormatInt(setting(RemoteMetadataRetentionMs, -1), 10),
			"min.insync.replicas": strconv.FormatInt(setting(RemoteMetadataMinISR, min(2, (replicas+1)/2)), 10)},
	}
}
