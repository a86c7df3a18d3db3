package extensions

// DefaultReplicas is the replication factor of a new topic if nobody has set one, and if the cluster has as many brokers.
const DefaultReplicas = 3

// A controller cannot read the files of other nodes. So a broker registers two of its settings, each as the highest
// level of a feature that is never finalized. The level is 0 if the file does not set the key.
const (
	FactorSetting = "gregor.default.replication.factor"
	MinISRSetting = "gregor.min.insync.replicas"
)
