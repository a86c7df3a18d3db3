package monitor

// Audit returns metrics of the audit log: the number of entries that could not be written, and the
// number of entries that were not sent to the topic yet.
func Audit(missing, unsent, rotatedBytes func() int64) Source {
	return func(p *Page) {
		p.Own("gregor_audit_log_rotated_bytes", "Size of the files that the node has rotated, measured every 5 minutes. gregor.audit.log.retention.ms deletes them.", float64(rotatedBytes()))
		p.Own("gregor_audit_log_unsent_entries", "Entries of the audit log that its topic does not have yet. Keep the rotated files until it is 0. It needs gregor.audit.log.file.", float64(unsent()))
		p.Own("gregor_audit_log_missing_entries", "Entries that could not be written to the audit log since the start. It needs gregor.audit.log.file.", float64(missing()))
	}
}
