package doctor

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/parallel"
)

// askEach calls ask for all brokers at the same time, so that brokers that hang cost one timeout together. Each call
// gets an empty report of its own. These are added to r in the order of the brokers, which the results have too.
func askEach[B, T any](r *Report, brokers []B, ask func(*Report, B) T) []T {
	parts, results := make([]Report, len(brokers)), make([]T, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) { results[i] = ask(&parts[i], brokers[i]) })
	for _, part := range parts {
		for _, f := range part.Findings {
			r.addFinding(f, part.Nodes[f])
			if id, ok := part.subjects[f]; ok {
				r.setSubject(id)
			}
		}
		for _, line := range part.Skipped {
			if !slices.Contains(r.Skipped, line) {
				r.Skipped = append(r.Skipped, line)
			}
		}
		r.notes = append(r.notes, part.notes...)
		r.HasWarning = r.HasWarning || part.HasWarning
		r.Forbidden = append(r.Forbidden, part.Forbidden...)
		r.Failed = append(r.Failed, part.Failed...)
	}
	return results
}

// holdersOf returns the brokers that have a replica of a topic.
func holdersOf(topic string, brokers []*visit) []*visit {
	topics, holds := brokers[0].metadata.Topics, map[int32]bool{}
	if i := slices.IndexFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == topic }); i >= 0 {
		for _, p := range topics[i].Partitions {
			for _, id := range p.Replicas {
				holds[id] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(brokers), func(v *visit) bool { return !holds[v.broker] })
}
