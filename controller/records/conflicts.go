package records

// ConflictsFix follows the description of a conflict in extensions.ConflictsTag.
const ConflictsFix = "Controllers were formatted again or restored from an old copy: stop them, and start them with their latest directories, or run " +
	"gregor quorum recover with the newest __cluster_metadata-0 of the other nodes. To give up a node's metadata instead, stop it and move this directory out of its log directory " +
	`(see "Two histories of the metadata" in the troubleshooting guide)`

// SecondQuorum is part of the description of a conflict between two leaders, which has its own fix.
const (
	SecondQuorum    = "leads a second quorum of this cluster"
	SecondQuorumFix = "Several controllers were recovered, or old ones have returned: keep the recovered quorum that most brokers follow. Stop the nodes of the other, " +
		`move their __cluster_metadata-0 out of their log directories, ` +
		`and let them join (see "Disaster recovery" in the guide)`
)
