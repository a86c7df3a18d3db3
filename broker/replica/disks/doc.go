// Package disks watches the log directories of a broker, and keeps a disk that hangs or is full from stopping the
// others. It knows no partition: package replica decides what the state of a disk means for its replicas.
//
//	set.go    Disk, one log directory, and Set, all of them
//	hangs.go  detects a disk that hangs and takes it offline; runs work and the shutdown without waiting for it
//	space.go  decides when a disk counts as full, and when it has space again
//	queue.go  limits the flushes and the reads of old records that run on one disk
//	syncs.go  makes appends durable, and runs the commits and checkpoints of the journal; shared_syncs.go serves
//	          the logs that cannot use the journal, and sync_stats.go counts both
//	steps.go  runs work for many partitions, in order for each, without waiting for those on a stalled disk
//
// # Invariants
//
//   - Requests read the state of a disk from atomics, without a lock or I/O.
//   - The steps of one partition run one at a time, in the order of the calls of StepRunner.Run.
//   - No mutex of this package is held while a job, a step or Options.OnSpaceChange runs.
//
// To test a change: make test-subject SUBJECT=disks.
package disks
