// Package archive has the format of a backup, and its store. It knows batches and objects, but no cluster.
//
//	run       what one run saves
//	format1   the runs and segments of the first format
//	store     opens the place, and reads and writes runs
//	folder    writes packs to a folder
//	pack      one object with batches of a topic
//	lists     the tree that names a topic's packs, so that a run stays small
//	read      reads the batches of a topic, and checks its objects
//	losses    notices records that the cluster has lost between two runs
//	until     chooses the records before a time; until_transactions leaves out the transactions that this would split
//	leases    lets running commands keep their objects
//	prune     removes old runs, and the objects that no run needs
//	protected lets a prune continue past objects that the store refuses to delete
//
// No object is ever replaced, and only Prune deletes records.
//
// # Objects
//
// All keys begin with gregor-backup/. The NAME of a run consists of its number, its time and a random string.
//
//	runs/NAME.json.gz               a Run, which is written last
//	topics/TOPIC-ID/NAME-N.pack     a Pack: chunks of batches, followed by their table as JSON in gzip
//	topics/TOPIC-ID/NAME-N.json.gz  a list of packs, or of lists
//	topic-ids/ID/NAME-N-id.…        in a folder, the packs and lists of a topic whose name exceeds 232 characters
//	progress/NAME.N.json.gz         the lease and progress of an unfinished run, which the next run continues
//	restoring-NAME-….N              the empty lease of a restore
//	segments/, progress.json.gz     format 1
//
// A partition that is copied from its start again gets a new copy number. Readers ignore chunks with older numbers.
//
// A backup checks its lease before and after it stores its run. A wrong clock can therefore make a backup fail, but not
// succeed without its objects. If Prune cannot read a run or a list, it keeps everything that they may need.
package archive
