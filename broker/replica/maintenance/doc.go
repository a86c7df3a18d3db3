// Package maintenance runs the background work that reads whole logs, and limits its I/O and CPU time. Package replica
// says which logs it may read, and up to which offset.
//
//	cleaner.go   the threads of the log cleaner and their settings; package compact rewrites the segments
//	scrubber.go  verifies all sealed segments once a week
//
// To test a change: go test -short ./broker/replica/..., then make test-subject SUBJECT=compaction.
package maintenance
