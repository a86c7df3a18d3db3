package ids

// Names of Kafka's internal topics.
const (
	MetadataTopic     = "__cluster_metadata"  // the metadata log, which the controllers replicate
	OffsetsTopic      = "__consumer_offsets"  // groups and their committed offsets
	TransactionsTopic = "__transaction_state" // transactional ids and their transactions
	ShareStateTopic   = "__share_group_state" // which records each share group has finished
	// RemoteMetadataTopic says which segments are in remote storage. Clients see it as an ordinary topic.
	RemoteMetadataTopic = "__remote_log_metadata"
	// SchemasTopic has the state of the schema registry in its first partition. Clients see it as an ordinary topic.
	SchemasTopic = "_schemas"
)
