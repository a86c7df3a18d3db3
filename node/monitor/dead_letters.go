package monitor

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// unsentLetters are the dead letters of one share partition that nobody has redriven.
type unsentLetters struct {
	groupPartition
	failures.Waiting
	in ids.TopicPartition // of the dead-letter topic
}

// DeadLetters returns the number of such letters for the share states that this broker coordinates. A partition without
// any has no series.
func DeadLetters(each func(func(deliverystate.Summary)), metadata func() *image.Image, starts, ends Ends) Source {
	return func(p *Page) {
		counts := once(p, "dead letters", func() map[groupPartition]int64 {
			list := findUnsentLetters(each, metadata())
			if len(list) == 0 || p.ended() {
				return nil
			}
			return countUnsentLetters(list, starts, ends)
		})
		for at, n := range counts {
			p.Own("gregor_sharegroup_dead_letters_unsent", "Dead letters that nobody has redriven or deleted, except for skipped jobs.",
				float64(n), shareLabels(at.group, at.Topic, at.Partition)...)
		}
	}
}

func findUnsentLetters(each func(func(deliverystate.Summary)), img *image.Image) (list []unsentLetters) {
	each(func(s deliverystate.Summary) {
		if s.Failures.Waiting.Count == 0 {
			return
		}
		name := img.Configs.Of(image.Resource{Type: image.GroupResource, Name: s.Group})[prop.ErrorsDeadletterqueueTopicName.Name()]
		jobs, letters := img.Topics.ByID(s.TopicID), img.Topics.ByName(name)
		if jobs == nil || letters == nil || len(letters.Partitions) == 0 || img.Configs.MirrorSource(name) != "" { // the source reports a copy's
			return
		}
		at := groupPartition{s.Group, ids.TopicPartition{Topic: jobs.Name, Partition: s.Partition}}
		list = append(list, unsentLetters{at, s.Failures.Waiting, ids.TopicPartition{Topic: name, Partition: s.Partition % int32(len(letters.Partitions))}})
	})
	return list
}

func countUnsentLetters(list []unsentLetters, starts, ends Ends) map[groupPartition]int64 {
	partitions := make([]ids.TopicPartition, len(list))
	for i, l := range list {
		partitions[i] = l.in
	}
	first, last, counts := starts(partitions), ends(partitions), map[groupPartition]int64{}
	for _, l := range list {
		start, isKnown := first[l.in]
		if n := l.Within(start, last[l.in]); isKnown && n > 0 {
			counts[l.groupPartition] = n
		}
	}
	return counts
}
