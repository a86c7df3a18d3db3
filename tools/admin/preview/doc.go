// Package preview computes the consequences of changes to topics, settings and groups. They depend on several subjects, such as
// the queues that read a topic, so this package is above those. It changes nothing.
//
//	settings   validates edits, and names the values that they replace
//	limits     decides which of these values let the brokers delete more (pure)
//	records    counts the records that such a value deletes
//	offset_life names the settings that let offsets expire sooner
//	queues     finds the queues of a topic, and the jobs that a queue gives up
//	deletion   asks the controller whether a topic can be deleted, and for how long it is kept
//	groups     adds the offsets and internal topics that the deletion of a group removes
//	closed     names the mirror or the restore that a change disturbs
//	growth     finds the queues and keys that further partitions disturb
package preview
