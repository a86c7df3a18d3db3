package api

import (
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// filterAndReply removes the dead letters that the client may not read, and sends the only response.
func (f *fetchCall) filterAndReply() {
	switch guarded := f.readsWithLetters(); {
	case len(guarded) == 0:
		f.replyWithLetters(nil)
	case f.waiter.Load() == nil:
		f.replyWithLetters(guarded)
	default: // the caller may be a producer, which must not wait for a decompression
		go f.replyWithLetters(guarded)
	}
}

// readsWithLetters returns the reads whose records may be hidden from the client.
func (f *fetchCall) readsWithLetters() (guarded []*read) {
	if f.follower != nil || f.repairs || f.access.isSuperUser() {
		return nil
	}
	img := f.h.replicas.Image()
	var topic ids.TopicID
	hasLetters := false
	for i := range f.reads {
		r := &f.reads[i]
		if r.res.Slice.Len == 0 {
			continue
		}
		if id := r.part.TopicID(); id != topic {
			topic, hasLetters = id, img.MayHaveLetters(id)
		}
		if hasLetters {
			guarded = append(guarded, r)
		}
	}
	return guarded
}

func (f *fetchCall) replyWithLetters(guarded []*read) {
	if len(guarded) > 0 {
		filter := newLetterFilter(f.access, f.h.replicas.Image(), replica.SlotsOf(guarded[0].part), f.c.Owner())
		filter.refuses = extensions.AllLettersTag.In(&f.req.UnknownTags)
		for _, r := range guarded {
			if err := filter.apply(&r.res); err != nil {
				r.res.Slice.Release()
				r.code, r.res.Slice = Code(err), partlog.Slice{} // the offsets show that the client may read the topic itself
			}
		}
	}
	f.reply(false)
	f.dropPartitions()
}
