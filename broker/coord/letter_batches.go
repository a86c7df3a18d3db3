package coord

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

// letterBatchBytes is the size, in bytes, from which collected letters are sent.
const letterBatchBytes = 1 << 19

// letterBatches sends the letters of one attempt in batches, and collects the result.
type letterBatches struct {
	source   letterSource
	maxBytes int // of a batch of the dead-letter topic
	send     func(batch []byte) (sharegroup.WrittenLetters, error)
	takeTurn func() (release func()) // see letterTurns
	// needsCopies lets a letter wait if only its copy of the record prevents the write. Otherwise it loses the copy, as in Kafka.
	needsCopies bool

	result  sharegroup.LetterResult
	losses  []letterLoss
	refused refusedLetters
}

// letterLoss describes the records that were given up for one reason.
type letterLoss struct {
	reason      string
	first, last ids.Offset
	records     int64
}

// sendAll sends the letters, and stops at the first temporary error of the dead-letter topic. It leaves out records
// that cannot be read now. The result is nil if all records are finished, or b.refused has a letter.
func (b *letterBatches) sendAll(rest []window.DeadLetter) (unread error) {
	rest = slices.Clone(rest)
	for len(rest) > 0 && b.refused.count < maxRefusedLetters {
		release := b.takeTurn()
		var list []letter
		for size := 0; len(rest) > 0 && size < letterBatchBytes && b.refused.count < maxRefusedLetters; {
			more, err := b.source.read(rest, letterBatchBytes-size, b.maxBytes)
			if err != nil {
				unread, rest = err, rest[1:]
				continue
			}
			for _, l := range more {
				if rest[0].First++; rest[0].First > rest[0].Last {
					rest = rest[1:]
				}
				if size += l.size(); l.noRecord {
					b.finish(&l)
				} else if b.needsCopies && errors.Is(l.lost, batch.ErrTooLarge) {
					b.refused.add(&l, l.lost)
				} else {
					list = append(list, l)
				}
			}
		}
		err := b.sendSome(list)
		release()
		if err != nil {
			return err
		}
	}
	return unread
}

// sendSome sends letters as one batch. If the topic refuses the batch, it sends the halves, so that only the letters
// that cause the refusal wait or are given up.
func (b *letterBatches) sendSome(list []letter) error {
	if len(list) == 0 || b.refused.count >= maxRefusedLetters {
		return nil
	}
	err := b.sendBatch(list, batch.None)
	switch {
	case err == nil:
		for i := range list {
			b.finish(&list[i])
		}
		return nil
	case !isRefusal(err):
		return err
	case len(list) == 1:
		return b.sendRefused(list, err)
	}
	if err := b.sendSome(list[:len(list)/2]); err != nil {
		return err
	}
	return b.sendSome(list[len(list)/2:])
}

// sendRefused handles the only letter of a list that the topic has refused. It compresses the letter like the original
// record. If that does not help, and the copy is not needed, it sends only the headers that say where the record is.
// Otherwise the letter waits.
func (b *letterBatches) sendRefused(one []letter, err error) error {
	l := &one[0]
	if l.codec != batch.None && l.packed == nil {
		err = b.sendBatch(one, l.codec)
	}
	if isRefusal(err) && b.needsCopies {
		b.refused.add(l, err)
		return nil
	}
	if isRefusal(err) {
		l.lost, l.headers = err, l.origin
		l.key, l.value, l.packed = nil, nil, nil
		err = b.sendBatch(one, batch.None)
	}
	if err != nil {
		return err
	}
	b.finish(l)
	return nil
}

var errLetterTooLarge = errors.New("the letter is larger than max.message.bytes of the dead-letter topic")

// buildLetters returns a batch with the letters. A packed letter needs a batch of its own.
func buildLetters(list []letter, codec batch.Codec, now time.Time) (batch.View, error) {
	if len(list) == 1 && list[0].packed != nil {
		return list[0].packed, nil
	}
	builder := batch.NewBuilder(batch.Options{Codec: codec})
	for i := range list {
		if list[i].packed != nil {
			return nil, errLetterTooLarge
		}
		builder.Append(now.UnixMilli(), list[i].key, list[i].value, list[i].headers)
	}
	return builder.Bytes()
}

func (b *letterBatches) sendBatch(list []letter, codec batch.Codec) error {
	v, err := buildLetters(list, codec, b.source.now())
	switch {
	case err != nil:
		return err
	case len(v) > b.maxBytes:
		list[0].neededBytes = len(v) // the last attempt has only this letter
		return errLetterTooLarge
	}
	written, err := b.send(v)
	if err != nil {
		return err
	}
	written.End = written.From + ids.Offset(len(list))
	for i := range list {
		if list[i].cause == jobformat.Skipped {
			continue
		}
		written.Count++
		if list[i].cause != jobformat.Rejected {
			written.FailedAtMs = b.source.now().UnixMilli()
		}
	}
	b.result.Batches = append(b.result.Batches, written)
	return nil
}

// isRefusal reports whether the dead-letter topic has refused a batch because of its records. Another attempt would
// have the same result.
func isRefusal(err error) bool {
	return errors.Is(err, errLetterTooLarge) || errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) || errors.Is(err, kerr.InvalidRecord)
}

// finish adds a letter to the result.
func (b *letterBatches) finish(l *letter) {
	if l.lost != nil {
		b.lose(l.offset, l.offset, l.lost)
	} else if !l.noRecord {
		b.result.Written++
	}
	done := b.result.Finished
	if n := len(done); n > 0 && done[n-1].Last+1 == l.offset && done[n-1].Deliveries == l.deliveries {
		done[n-1].Last = l.offset
		return
	}
	b.result.Finished = append(done, window.DeadLetter{First: l.offset, Last: l.offset, Deliveries: l.deliveries})
}

// lose counts the records from first to last as given up.
func (b *letterBatches) lose(first, last ids.Offset, why error) {
	reason, records := why.Error(), int64(last-first+1)
	i := slices.IndexFunc(b.losses, func(l letterLoss) bool { return l.reason == reason })
	if i < 0 {
		i, b.losses = len(b.losses), append(b.losses, letterLoss{reason: reason, first: first})
	}
	b.losses[i].last = last
	b.losses[i].records += records
	b.result.Lost += records
}

// giveUpRest gives up those of all letters that are not finished.
func (b *letterBatches) giveUpRest(all []window.DeadLetter, why error) {
	done := b.result.Finished
	slices.SortFunc(done, func(x, y window.DeadLetter) int { return cmp.Compare(x.First, y.First) })
	for _, l := range all {
		for at := l.First; at <= l.Last; {
			switch {
			case len(done) > 0 && done[0].Last < at:
				done = done[1:]
			case len(done) > 0 && done[0].First <= at:
				at = done[0].Last + 1
			case len(done) > 0 && done[0].First <= l.Last:
				b.lose(at, done[0].First-1, why)
				at = done[0].First
			default:
				b.lose(at, l.Last, why)
				at = l.Last + 1
			}
		}
	}
	b.result.Finished = all
}
