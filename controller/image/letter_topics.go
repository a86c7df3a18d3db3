package image

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// TakesLetters reports whether brokers write dead letters to a topic with these settings.
func TakesLetters(settings map[string]string) bool {
	return isTrue(settings["errors.deadletterqueue.group.enable"])
}

// KeepsLettersPrivate reports whether a topic with these settings takes dead letters, or has taken them.
func KeepsLettersPrivate(settings map[string]string) bool {
	return TakesLetters(settings) || isTrue(settings["gregor.dead.letters.private"])
}

func isTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

// MayHaveLetters reports whether the readers of a topic need READ on the jobs of its letters. It is also true for an
// unknown topic, whose replicas can be read for a moment after its deletion.
func (i *Image) MayHaveLetters(id ids.TopicID) bool {
	t := i.Topics.ByID(id)
	return t == nil || extensions.IsQueueLetterTopic(t.Name) || KeepsLettersPrivate(i.Configs.Topic(t.Name))
}

// NameOf returns the name of a topic that exists or can return, and otherwise "".
func (i *Image) NameOf(id ids.TopicID) string {
	if t := i.Topics.ByID(id); t != nil {
		return t.Name
	}
	if t := i.Deleted(id); t != nil {
		return t.Name
	}
	return ""
}

// NameSince returns the present name of the topic that had a name at a time, in ms since 1970. It returns "" if that
// topic was renamed and is gone.
func (i *Image) NameSince(name string, atMs int64) string {
	for _, r := range i.FormerName(name).Renames {
		if r.At >= atMs {
			return i.NameOf(r.ID)
		}
	}
	return name
}
