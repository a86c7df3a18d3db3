package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

// WithFailureDefaults returns a file that declares the retry delay and the dead-letter topic that its queues get by
// default. It needs only State.Queues and State.Support, so the caller can then read the dead-letter topics.
func WithFailureDefaults(f *spec.File, s *State, o Options) *spec.File {
	out := *f
	out.Queues = slices.Clone(f.Queues)
	for i, q := range out.Queues {
		out.Queues[i].TakesOver = takesOver(q, s.Queues[q.Name])
		out.Queues[i].Config = failureSettings(q, s.Queues[q.Name], s.Support, o.prunes(Settings, q.Name))
	}
	return &out
}

// QueueThatNeedsSupport returns a queue that may get a retry delay or a dead-letter topic by default, or that gets
// another dead-letter topic. It returns "" if there is none, so that a check for drift causes no denied requests.
func QueueThatNeedsSupport(f *spec.File, s *State, o Options) string {
	for _, q := range f.Queues {
		present, name := s.Queues[q.Name], q.Config[letterTopicKey]
		isRenamed := name != "" && name != share.NoLetterTopic && name != present.Own[letterTopicKey]
		if len(present.Topics) == 0 || takesOver(q, present) || isRenamed || o.prunes(Settings, q.Name) {
			return q.Name
		}
	}
	return ""
}

// takesOver reports whether an entry makes a queue of a group that workers have created. An entry in the form that
// Export gives such a group leaves it as it is: it has no start and no retry delay, and repeats the dead-letter topic.
func takesOver(q spec.Queue, present Queue) bool {
	isExported := q.From == "" && q.Config[share.RetryDelayKey] == share.Declined[share.RetryDelayKey] &&
		q.Config[letterTopicKey] == cmp.Or(present.Own[letterTopicKey], share.NoLetterTopic)
	return len(present.Topics) > 0 && !share.IsQueue(present.Own) && !isExported
}

// failureSettings gives the defaults to a new queue. An existing queue returns to them only if a setting is pruned.
func failureSettings(q spec.Queue, present Queue, support share.Support, prunes bool) map[string]string {
	wanted := map[string]string{}
	maps.Copy(wanted, q.Config)
	if wanted[letterTopicKey] == share.NoLetterTopic {
		wanted[letterTopicKey] = share.Declined[letterTopicKey]
	}
	isNew := len(present.Topics) == 0 || takesOver(q, present)
	maxKey := prop.GregorShareRetryBackoffMaxMs.Name()
	maxDelay := wanted[maxKey]
	if !prunes {
		maxDelay = cmp.Or(maxDelay, present.Own[maxKey])
	}
	maxDelay, _ = canonical(configs.Group, maxKey, maxDelay) // planSettings reports the error
	defaults := support.FailureDefaults(q.Name, maxDelay)
	for key, declined := range share.Declined {
		text, isDeclared := wanted[key]
		value, _ := canonical(configs.Group, key, text)
		stored, isStored := present.Own[key]
		switch {
		case isDeclared:
			if value == declined && !isStored && (!isNew || support.Lacks(key)) { // a missing key has the same effect
				delete(wanted, key)
			}
		case key == letterTopicKey && share.IsDefaultLetterTopic(stored, q.Name, slices.Concat(q.Topics, present.Topics)):
			wanted[key] = stored
		case support.Lacks(key):
		case isStored && prunes, isNew && !isStored:
			wanted[key] = defaults[key]
		}
	}
	return wanted
}

// exportFailureSettings declines what a queue does not have, because a new queue would get it.
func exportFailureSettings(own map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, own)
	out[letterTopicKey] = cmp.Or(own[letterTopicKey], share.NoLetterTopic)
	out[share.RetryDelayKey] = cmp.Or(own[share.RetryDelayKey], share.Declined[share.RetryDelayKey])
	if out[share.RetryDelayKey] == strconv.Itoa(share.DefaultRetryDelayMs) {
		delete(out, share.RetryDelayKey)
	}
	return out
}
