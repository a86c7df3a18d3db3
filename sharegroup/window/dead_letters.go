package window

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// DeadLetter is a range of records to write to the group's dead-letter topic (KIP-1191).
type DeadLetter struct {
	First, Last ids.Offset
	Deliveries  int16
	Cause       jobformat.Cause
	CauseStored bool // the next leader knows the cause too
}

// DeadLetters returns all records that must be written to the dead-letter topic, by offset.
func (w *Window) DeadLetters() (out []DeadLetter) {
	for i := range w.runs {
		if r := &w.runs[i]; r.state == archiving {
			out = append(out, DeadLetter{r.first, w.endOf(i) - 1, r.deliveries, r.cause, r.causeStored})
		}
	}
	return out
}

// Merge returns changes that join the stored batches of finished records after waiting dead letters. Without
// them, the stored state would grow with each change of the delivery count. The coordinator keeps the higher
// count, so these changes have the highest one.
func (w *Window) Merge() []deliverystate.Batch {
	var out changes
	if from := max(w.merged, w.Start()); from < w.front {
		for i := w.find(from); i < len(w.runs) && w.runs[i].first < w.front; i++ {
			if w.runs[i].finished() {
				out.add(w.runs[i].first, w.endOf(i), acknowledged, math.MaxInt16)
			}
		}
		w.merged = w.front
	}
	if w.overtaken {
		w.mergeOvertaken(&out)
	}
	return out
}

// Archive changes the state of the given records to archived. DeadLetters has returned these records
// before.
func (w *Window) Archive(letters []DeadLetter) []deliverystate.Batch {
	var out changes
	for _, l := range letters {
		runs := w.runsBetween(l.First, l.Last+1)
		for i := range runs {
			to := l.Last + 1
			if i+1 < len(runs) {
				to = runs[i+1].first
			}
			out.add(runs[i].first, to, archived, runs[i].storedCount(archiving))
			runs[i].setState(archived)
		}
	}
	w.settle()
	return out
}
