package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

const mirrorsCheck = "mirrors"

// mirroredTopics returns the topics that are closed, but not for a restore.
func (r *Report) mirroredTopics(ctx context.Context, v *visit) map[string]bool {
	var names []string
	for _, t := range v.metadata.Topics {
		names = append(names, *t.Topic)
	}
	closed, key := map[string]bool{}, prop.GregorMirrorSource.Name()
	for name, values := range r.configs(ctx, v, mirrorsCheck, kmsg.ConfigResourceTypeTopic, names, key) {
		if values[key] != "" && values[key] != extensions.FromBackup {
			closed[name] = true
		}
	}
	return closed
}

// mirrorProblem is what several copies have in common. Without a state it is only a note.
type mirrorProblem struct {
	state             State
	source, text, fix string
}

// mirrors is a check of the copies that gregor mirror keeps. It reports a problem once, because a mirror may have
// thousands of topics.
func (e *examination) mirrors(ctx context.Context) {
	hasReports := func(_ *Report, v *visit) bool { return coordinatesReports(ctx, v) }
	if len(e.mirrored) == 0 && !slices.Contains(askEach(e.Report, e.answering, hasReports), true) {
		return
	}
	cl, err := e.client(avoiding(e.dialer, e.search.Silent), e.answering[0])
	if !e.answered(mirrorsCheck, err) {
		return
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	list, err := mirror.Status(ctx, cl)
	if !e.answered(mirrorsCheck, err) {
		return
	}
	var order []mirrorProblem
	having := map[mirrorProblem][]mirror.TopicStatus{}
	for _, t := range list {
		p := mirrorProblemOf(t)
		if p.text == "" {
			continue
		}
		if having[p] == nil {
			order = append(order, p)
		}
		having[p] = append(having[p], t)
	}
	for _, p := range order {
		e.addMirrorProblem(p, having[p])
	}
}

// coordinatesReports finds a mirror that still watches the old topics after the last stage of a move. Other checks report a
// broker that does not answer.
func coordinatesReports(ctx context.Context, broker *visit) bool {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = []string{"Empty"}
	resp, err := req.RequestWith(ctx, broker)
	return err == nil && slices.ContainsFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == mirror.ReportGroup })
}

func (r *Report) addMirrorProblem(p mirrorProblem, topics []mirror.TopicStatus) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	where := fmt.Sprintf("%s of cluster %s (%s)", human.Count(len(names), "copy", "copies"), p.source, firstOf(names))
	if p.state == "" {
		r.note(where, p.text, p.fix)
		return
	}
	worst := slices.MaxFunc(topics, func(a, b mirror.TopicStatus) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) })
	r.add(p.state, where, fmt.Sprintf("%s (%s: %s)", p.text, worst.Topic, mirrorDetails(worst)), p.fix)
}

// mirrorProblemOf returns no text for a healthy copy.
func mirrorProblemOf(t mirror.TopicStatus) mirrorProblem {
	const seeStatus = "Fix that cause; 'gregor mirror status' shows each topic"
	problem := func(state State, text, fix string) mirrorProblem { return mirrorProblem{state, t.Source, text, fix} }
	switch {
	case t.State == mirror.Switching:
		return problem(SwitchUnfinished, "producers and mirrors are rejected, because a switchover is incomplete",
			"Wait for the command, or repeat it")
	case t.State == mirror.Closed:
		return problem("", "closed, and no mirror has reported, as after a planned switch", "'gregor mirror run' copies the new records")
	case t.State == mirror.Silent:
		return problem(MirrorSilent, "the mirror is no longer copying",
			"Start 'gregor mirror run' and read its log. If the source is lost, run 'gregor mirror promote --failover'")
	case t.IsSourceLost:
		return problem(MirrorStopped, "the source may have been reinstalled",
			"Delete nothing. Keep the clients away from the source, and fail over")
	case t.State == mirror.Stopped:
		return problem(MirrorStopped, "the mirror has stopped partitions", seeStatus)
	case t.State == mirror.Orphaned:
		return problem("", "deleted in the source, so only this cluster has the records",
			"Promote these topics, or delete them if nobody needs them")
	case t.State == mirror.Blocked:
		return problem(MirrorStopped, "the mirror cannot create the copy", seeStatus)
	case t.State == mirror.Split:
		return problem(MirrorSplit, "moved here, but a producer still writes to the source", seeStatus)
	case t.HasMoved && t.NeedsAction():
		return problem(MirrorBehind, "moved here, but the mirror would miss a producer that still writes to the source", seeStatus)
	case t.State == mirror.OffsetsBehind:
		return problem(MirrorBehind,
			"group offsets are stale or missing, so consumers would reprocess many records after a failover", seeStatus)
	case t.NeedsAction():
		return problem(MirrorBehind, "the mirror does not keep up with the source, so a failover would lose its latest changes", seeStatus)
	case t.State == mirror.Copying && t.LagSeconds < 0:
		return problem("", "the first copy is not complete", "'gregor mirror status' shows its progress")
	case t.Gap() != "":
		return problem("", "the source has deleted records before they were copied", "'gregor mirror status' counts them")
	}
	return mirrorProblem{}
}

// mirrorDetails says how far a copy is behind, and what holds it up.
func mirrorDetails(t mirror.TopicStatus) string {
	var parts []string
	if t.LagSeconds > mirror.MaxLag.Seconds() {
		parts = append(parts, fmt.Sprintf("%v behind", time.Duration(t.LagSeconds)*time.Second))
	}
	if t.OffsetsAgeSeconds > mirror.MaxLag.Seconds() {
		parts = append(parts, fmt.Sprintf("offsets %v old", time.Duration(t.OffsetsAgeSeconds)*time.Second))
	}
	cause := cmp.Or(t.Problem, t.OffsetsProblem,
		"the mirror reports no error, so the mirror or its network link may be too slow")
	return strings.Join(append(parts, cause), "; ")
}
