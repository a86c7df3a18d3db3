package partlog

import "github.com/gregorbroker/gregor/protocol/batch"

// Checker checks the batches for a leader's log, with the configuration that the log had when Log.Checker was called.
type Checker struct {
	log *Log
	cfg *Config
}

// Checker returns a Checker with the current configuration.
func (l *Log) Checker() Checker { return Checker{l, l.config.Load()} }

// checkedBatch is a leader's verdict on a batch. It does not depend on the state of the log.
type checkedBatch struct {
	cfg          *Config
	batch        batch.View // as it will be stored, except for offset, leader epoch and timestamps
	maxTimestamp int64      // of the records
	refusal      error
	recordErrors []RecordError
}

// NeedsPrepare reports whether the append of a client's batch would have to check it.
func (c Checker) NeedsPrepare(from *Sender) bool { return from.prepared.cfg != c.cfg }

// Prepare checks and recompresses a client's batch. A codec waits for a slot, so the caller must hold no lock. It
// stores the result in `from`, which the caller passes to AppendAsLeader with the same batch.
// It does not change buf.
func (c Checker) Prepare(buf []byte, now int64, from *Sender) {
	vd := validator{env: c.log.env, cfg: c.cfg, origin: Client, now: now, seen: from.Inspection,
		scanner: c.log.env.Slots.Scanner(from.Owner)}
	from.prepared = vd.verdict(buf)
}

// check uses the result of Prepare, unless the topic's configuration has changed since. `from` may be nil.
//
// It takes no slot, because its caller holds the partition's lock. That concerns mainly the batches of coordinators.
func (c Checker) check(buf []byte, origin Origin, now int64, from *Sender) checkedBatch {
	if from != nil && from.prepared.cfg == c.cfg {
		return from.prepared
	}
	vd := validator{env: c.log.env, cfg: c.cfg, origin: origin, now: now}
	if from != nil {
		vd.seen = from.Inspection
	}
	return vd.verdict(buf)
}

func (vd *validator) verdict(buf []byte) checkedBatch {
	v, err := vd.check(buf)
	return checkedBatch{cfg: vd.cfg, batch: v, maxTimestamp: vd.maxTimestamp, refusal: err, recordErrors: vd.errs}
}

// setTimestamps is no part of Prepare, because append times must have the order of the offsets.
func (c *checkedBatch) setTimestamps(now int64) {
	switch {
	case c.cfg.LogAppendTime:
		c.batch.SetTimestamps(batch.LogAppendTime, now)
	case !c.batch.IsControl():
		c.batch.SetTimestamps(batch.CreateTime, c.maxTimestamp) // search by time needs the right value
	}
}
