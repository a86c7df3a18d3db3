package backup

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// A boundary divides the committed transactions of one producer into earlier ones, which a run contains whole, and later
// ones, which a restore leaves out. Each producer has its own, because overlapping producers never pause together.
//
// A log does not name its transactions, so a boundary follows from the order in which a producer works. It writes all
// records of a transaction before the first marker, and the next transaction begins after the last marker.
//   - With KIP-890, each commit ends the producer's epoch, so the epoch identifies the transaction.
//   - An older client keeps its epoch. Its boundary is a probe during which none of its transactions had only some markers.

// unseen is the offset of a marker that the run has not read.
const unseen = math.MaxInt64

// logID is one copy of a partition.
type logID struct {
	topic     archive.ID
	partition int32
	copy      int
}

// probe is two listings of all log ends, and the coordinators' answer between them.
type probe struct {
	before, after map[logID]int64
	notCommitting map[int64]bool // by producer id
}

// transactionPart is the records of a committed transaction in one log.
type transactionPart struct {
	log           logID
	epoch         int16
	first, marker int64 // offsets
	records       int64
	// isRequired is set if the transaction was committed before the first probe. The saved offsets of groups may rely on it.
	isRequired bool
}

// producerParts is what a run has read from one producer.
type producerParts struct {
	unmarked map[logID]*transactionPart
	late     []*transactionPart // their markers follow the beginning of the first probe
	// requiredEpoch is the highest epoch of a required part, and endedEpoch the highest that a marker before the first probe
	// has ended. Both begin at -1.
	requiredEpoch, endedEpoch int16
	// endsEpochs is set if any of its commits has ended an epoch.
	endsEpochs bool
}

// transactions follows the committed transactions that a run copies. It keeps no part whose marker precedes the probes.
type transactions struct {
	producers map[int64]*producerParts
	probes    []probe
}

// add takes the next transactional batch of a log.
func (t *transactions) add(log logID, b logread.Batch) {
	p, offset := t.producers[b.ProducerID()], int64(b.BaseOffset())
	if b.IsControl() {
		if p != nil && p.unmarked[log] != nil {
			t.addMarker(p, p.unmarked[log], offset, b.ProducerEpoch())
		}
		return
	}
	if b.Hidden || b.Count() == 0 {
		return
	}
	if p == nil {
		p = &producerParts{unmarked: map[logID]*transactionPart{}, requiredEpoch: -1, endedEpoch: -1}
		t.producers[b.ProducerID()] = p
	}
	if p.unmarked[log] == nil {
		p.unmarked[log] = &transactionPart{log: log, first: offset, marker: unseen}
	}
	p.unmarked[log].epoch = b.ProducerEpoch()
	p.unmarked[log].records += int64(b.Count())
}

func (t *transactions) addMarker(p *producerParts, part *transactionPart, offset int64, epoch int16) {
	delete(p.unmarked, part.log)
	part.marker = offset
	p.endsEpochs = p.endsEpochs || epoch > part.epoch
	if len(t.probes) > 0 && !part.isRequired && offset >= t.probes[0].before[part.log] {
		p.late = append(p.late, part)
		return
	}
	p.requiredEpoch = max(p.requiredEpoch, part.epoch)
	if epoch > part.epoch {
		p.endedEpoch = max(p.endedEpoch, part.epoch)
	}
}

// requireAll forgets the probes, and requires every transaction that has been read. All of them are committed before the
// next probe, because a read_committed fetch has returned their records.
func (t *transactions) requireAll() {
	t.probes = nil
	for _, p := range t.producers {
		for _, part := range p.optional() {
			part.isRequired = true
			p.requiredEpoch = max(p.requiredEpoch, part.epoch)
		}
		p.late = nil
	}
}

// mayReuseEpochs reports whether the boundary of some producer may depend on the probes.
func (t *transactions) mayReuseEpochs() bool {
	for _, p := range t.producers {
		if !p.endsEpochs {
			return true
		}
	}
	return false
}

// epochProducers returns archive.Run.EpochProducers.
func (t *transactions) epochProducers() (list []int64) {
	for id, p := range t.producers {
		if p.endsEpochs {
			list = append(list, id)
		}
	}
	slices.Sort(list)
	return list
}

// optional returns the parts that are not known to be required.
func (p *producerParts) optional() []*transactionPart {
	parts := slices.Clone(p.late)
	for _, part := range p.unmarked {
		if !part.isRequired {
			parts = append(parts, part)
		}
	}
	return parts
}

// cut returns the parts after the boundaries, and the sorted ids of the producers without a boundary. The logs must have
// been read up to the end of the last probe.
func (t *transactions) cut() (leftOut map[logID][]archive.LeftOut, undecided []int64) {
	leftOut = map[logID][]archive.LeftOut{}
	for id, p := range t.producers {
		parts, isDecided := t.afterBoundary(id, p)
		if !isDecided {
			undecided = append(undecided, id)
		}
		for _, part := range parts { // those of one log are in the order of their offsets
			leftOut[part.log] = archive.AddLeftOut(leftOut[part.log], archive.LeftOut{Producer: id, From: part.first, Records: part.records})
		}
	}
	slices.Sort(undecided)
	return leftOut, undecided
}

func (t *transactions) afterBoundary(id int64, p *producerParts) (_ []*transactionPart, isDecided bool) {
	parts := p.optional()
	if p.endedEpoch >= p.requiredEpoch {
		return slices.DeleteFunc(parts, func(part *transactionPart) bool { return part.epoch <= p.requiredEpoch }), true
	}
	for _, at := range slices.Backward(t.probes) {
		if !slices.ContainsFunc(parts, func(part *transactionPart) bool { return at.maySplit(id, part) }) {
			return slices.DeleteFunc(parts, func(part *transactionPart) bool { return part.marker < at.before[part.log] }), true
		}
	}
	return nil, false
}

// maySplit reports whether a part's transaction may have had some markers, but not all, during the probe.
func (at probe) maySplit(producer int64, part *transactionPart) bool {
	if part.marker < at.after[part.log] {
		return part.marker >= at.before[part.log]
	}
	return part.first < at.after[part.log] && !at.notCommitting[producer]
}
