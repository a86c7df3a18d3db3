// Package privatefile has the only table of the files that gregor adds to Apache Kafka's data directories. A released
// name never changes. The writer of a file describes its format, and docs/internals/formats.md has the overview.
//
// Apache Kafka ignores unknown files, but fails on an unknown folder. So gregor adds no folders of its own.
package privatefile

import (
	"slices"
	"strings"
)

// Files of a log directory.
const (
	DeletedReplicas = "gregor-deleted-replicas" // the replicas that wait for an undelete
	LastUses        = "gregor-last-uses"        // the clients that have written or read each topic
	LostRecords     = "gregor-lost-records"     // the offsets that partitions have gone on without
	RemoteSegments  = "gregor-remote-segments"  // a broker's snapshot of __remote_log_metadata
	RemoteStore     = "gregor-remote-store"     // the broker has used a remote store
	RemoteCompared  = "gregor-remote-compared"  // the logs were compared with that store

	JournalA = "gregor-journal.a" // batches that their segments may lack after a crash; a clean stop removes both files
	JournalB = "gregor-journal.b"
	// Incarnation names the process that has the journal open. It exists only while both files of the journal do.
	Incarnation = "gregor-incarnation"
)

// Files of a partition's folder.
const (
	SegmentList   = ".gregor-segments-v2.deleted" // the sealed segments; Apache Kafka removes it for its suffix
	SegmentListV1 = ".gregor-segments.deleted"    // is read until SegmentList replaces it
	RecentBatches = "recent-batches"              // completes the newest producer snapshot

	TruncationMark = "unsynced-truncation.deleted" // a truncation is not durable yet; Apache Kafka removes it too
	// JournalTokenPrefix is followed by 16 hex digits and ".deleted". The journal applies only to a folder with its token.
	JournalTokenPrefix = ".gregor-journal-"
)

// Files of the metadata log's folder.
const (
	HighWatermark = "high-watermark" // the records before it are committed and on this disk
	LastCommitted = "last-committed" // no leader may remove the records before it

	RestrictionsEnforced = "restrictions-enforced" // empty and unused; earlier releases have left it
)

// Files that exist only while a disk is tested.
const (
	Probe         = ".gregor-probe.tmp"
	MetadataProbe = ".gregor-metadata-probe.tmp"
)

// Place is where a private file is kept.
type Place uint8

// The places.
const (
	LogDirectory Place = iota
	Partition          // the metadata log is one too
	MetadataLog
	Transient // in a log directory or metadata.log.dir, for a moment
)

// Names has all private files.
var Names = [...][]string{
	LogDirectory: {DeletedReplicas, LastUses, LostRecords, RemoteSegments, RemoteStore, RemoteCompared, JournalA, JournalB, Incarnation},
	Partition:    {SegmentList, SegmentListV1, RecentBatches, TruncationMark, JournalTokenPrefix},
	MetadataLog:  {HighWatermark, LastCommitted, RestrictionsEnforced},
	Transient:    {Probe, MetadataProbe},
}

// Has reports whether a private file of this name belongs in the place.
func (p Place) Has(name string) bool {
	return slices.Contains(Names[p], name) || p == Partition && strings.HasPrefix(name, JournalTokenPrefix)
}
