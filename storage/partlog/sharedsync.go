package partlog

// SharedSync is a sync that many logs share, by one sync of their file system. Other flushes of the log wait until End is called.
type SharedSync struct{ job syncJob }

// NeedsNames reports whether the next sync must also cover the log's folder, as after its first append. That takes up to
// four syncs in sequence.
func (l *Log) NeedsNames() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.syncedBytes == unknownBytes || l.token == 0 && l.config.Load().Sync
}

// BeginSharedSync returns nil if the log must call FlushIfDue instead. It does not wait for a flush, whose owner may be
// waiting for another log of the caller.
func (l *Log) BeginSharedSync() *SharedSync {
	if !l.flushMu.TryLock() {
		return nil
	}
	job, err := l.planSync(true)
	job.releaseFiles()
	if err != nil || job.replacesToken || job.after != nil {
		l.flushMu.Unlock()
		return nil
	}
	return &SharedSync{job}
}

// End takes the result of a sync of the file system that has begun after BeginSharedSync, and returns it as FlushIfDue would.
func (s *SharedSync) End(err error) error {
	l := s.job.log
	defer l.flushMu.Unlock()
	if err == nil {
		err = l.awaitOtherSyncs()
	}
	return l.finishSync(&s.job, true, err)
}
