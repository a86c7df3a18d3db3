package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// End is the offset at which a partition changes its role. Its JSON names must not change, because scripts use them.
type End struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	End       int64  `json:"end"`       // the offset after the copy's last record
	SourceEnd int64  `json:"sourceEnd"` // -1 in a failover
	Result    string `json:"result"`    // possible, promoted or failed
}

// The values of End.Result.
const (
	Possible = "possible"
	Promoted = "promoted"
	Failed   = "failed"
)

// Switch says how a planned switch is made.
type Switch struct {
	Execute bool
	Fence   bool          // close the source's topics, which only gregor can
	Wait    time.Duration // for the source's clients to stop, and for the last records
}

// promotion is one planned switch. It runs a mirror of its own, and fences all other mirrors with a step in the origins.
type promotion struct {
	*Mirror
	Switch
	chosen      Selection // by the user; Topics has only the names of the pairs
	pairs       []*pair
	isFromKafka bool
	isFenced    bool
	fenced      []keyChange // the source's topics that this command closes
}

// Promote opens the copies once they have all records and offsets of the source. If it fails before that, they stay closed.
func (m *Mirror) Promote(ctx context.Context, how Switch) ([]End, error) {
	s := m.state.Load().survey
	p := &promotion{Mirror: m, Switch: how, chosen: m.Topics, pairs: s.with(copied, changing, orphaned, fromRegistry)}
	if err := p.check(ctx, s); err != nil {
		return nil, err
	}
	p.noticeDifferences(ctx)
	if err := p.finishAccess(ctx, s); err != nil {
		return nil, fmt.Errorf("nothing was promoted, because the source's last changes of access cannot be copied; --no-access leaves them out: %w", err)
	}
	noticeOwnOffsets(ctx, m.Destination.Client, p.pairs, m.Notice)
	noticeStages(ctx, m.Destination.Client, p.pairs, m.Notice)
	if !how.Execute {
		return p.plan(ctx)
	}
	m.Topics = Selection{Names: namesOf(p.pairs)}
	m.step, m.fetchWait = newPromotion(), gatherTime
	err := changeSteps(ctx, m.Destination.Client, p.pairs, m.step)
	var ends map[string][]int64
	if err == nil {
		ends, err = p.finishCopies(ctx, s)
	}
	if err == nil {
		err = p.addEndsWithoutSource(ctx, ends)
	}
	if err != nil {
		return nil, errors.Join(err, p.giveUp(ctx))
	}
	// An interruption must not leave half of the topics open, nor skip the last check.
	ctx = context.WithoutCancel(ctx)
	if err := open(ctx, m.Destination.Client, p.pairs, m.step, ends); err != nil {
		return nil, fmt.Errorf("%w; some topics may be open, so repeat the command", err)
	}
	return p.checkSourceStayed(ctx, ends)
}

func (p *promotion) check(ctx context.Context, s *survey) error {
	var errs []error
	for _, other := range s.with(missing, unrelated, fenced, outdated, foreign, unreadable) {
		problem := cmp.Or(other.problem(), errors.New("it has no copy; let 'gregor mirror run' copy it, or add --exclude"))
		errs = append(errs, fmt.Errorf("topic %s: %w", other.name, problem))
	}
	for _, own := range p.pairs {
		if own.isLost && !p.chosen.isNamed(own.name) { // a planned switch promises that no record is missing
			errs = append(errs, fmt.Errorf("topic %s: %w", own.name, errSourceLost))
		}
		if own.origin.step == demoting { // it may still have records of its own
			errs = append(errs, fmt.Errorf("topic %s: %w", own.name, (&pair{role: changing, origin: own.origin}).problem()))
		}
	}
	if err := p.checkSchemas(ctx, s); err != nil {
		errs = append(errs, fmt.Errorf("topic %s: %w", ids.SchemasTopic, err))
	}
	if len(p.pairs) == 0 && len(errs) == 0 {
		return errors.New("no chosen topic is a closed copy of this source; 'gregor mirror status' lists the copies")
	}
	return errors.Join(append(errs, p.checkSource(ctx))...)
}

func (p *promotion) checkSource(ctx context.Context) error {
	err := logread.Retry(ctx, startWait, func() (err error) {
		p.isFromKafka, err = isApacheKafka(ctx, p.Source.Client)
		return err
	})
	if err == nil && p.Fence && !p.isFromKafka {
		_, err = transfer.CheckDestination(ctx, p.Source.Client)
	}
	switch {
	case p.Fence && p.isFromKafka:
		return errors.New("--fence needs a source that runs gregor; on Apache Kafka, stop the producers or deny them WRITE")
	case p.Fence && isDenied(err):
		return errors.New("--fence changes the source's topics; log in there as a super user")
	case err != nil:
		return fmt.Errorf("the source: %w", err)
	}
	return nil
}

// sources returns the source's topics that still exist, as the last survey has them.
func (p *promotion) sources() (list []*siteTopic) {
	s := p.state.Load()
	for _, own := range p.pairs {
		if t := s.source.topics[own.name]; t != nil {
			list = append(list, t)
		}
	}
	return list
}

func (p *promotion) plan(ctx context.Context) ([]End, error) {
	copies, err := listOffsets(ctx, p.Destination.Client, copiesOf(p.pairs), logread.End)
	if err != nil {
		return nil, fmt.Errorf("the destination: %w", err)
	}
	sources, err := listOffsets(ctx, p.Source.Client, p.sources(), logread.End)
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	p.Topics = Selection{Names: namesOf(p.pairs)}
	r := p.readRound(ctx)
	if err := cmp.Or(r.unread, p.checkStopped(ctx, r)); err != nil {
		p.Notice(fmt.Sprintf("The switch would wait, because %v.", err))
	}
	if p.isFromKafka {
		skipFinishedJobs(r.groups, sources)
	}
	if transfer.TakesStates(ctx, p.Destination.Client) {
		r.groups.removeWithStates() // the last round will copy their finished jobs
	}
	reports, err := readReports(ctx, p.Destination.Client)
	errs := []error{err}
	if err := p.checkQueues(ctx, r.groups, sources); err != nil {
		errs = append(errs, fmt.Errorf("a switch now would be refused, because %w", err))
	}
	failures := p.tryCopies(ctx, p.state.Load().survey, namesOf(p.pairs), reports)
	for _, own := range p.pairs {
		if err := failures[own.name]; err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", own.name, err))
		}
	}
	if err := errors.Join(errs...); err != nil { // a switch opens all topics or none
		return listEnds(copies, sources, Failed), err
	}
	return listEnds(copies, sources, Possible), nil
}

// noticeDifferences names settings that differ. It does not copy them, because the mirror's flags may have left them out.
func (p *promotion) noticeDifferences(ctx context.Context) {
	const shown = 10
	withSource := slices.DeleteFunc(slices.Clone(p.pairs), func(own *pair) bool { return own.source == nil })
	edits, unread := p.compareSettings(ctx, withSource)
	for _, e := range edits[:min(len(edits), shown)] {
		p.Notice(fmt.Sprintf("%s differs from its source in %s.", e.Name, keysOf(e)))
	}
	if len(edits) > shown {
		p.Notice(fmt.Sprintf("%d more topics have other settings than their sources.", len(edits)-shown))
	}
	if unread != nil {
		p.Notice(fmt.Sprintf("Settings cannot be compared: %v.", unread))
	}
}

// finishAccess copies the changes of access that the mirror has not seen yet, because nothing is revoked on an open topic.
// It only names the difference if no mirror has copied the access of this source.
func (p *promotion) finishAccess(ctx context.Context, s *survey) (failed error) {
	changes, toDo, err := p.copyAccess(ctx, false)
	if err != nil {
		p.Notice(fmt.Sprintf("Access cannot be compared: %v.", err))
	}
	active := s.with(copied, changing)
	switch {
	case len(changes) == 0:
	case !p.accessHistory.Follows(s.source.id) || len(active) == 0:
		p.Notice("The destination's ACLs, quotas or users differ from the source's; 'gregor mirror run --dry-run' lists them.")
	case p.Execute:
		changes = nil
		failed = p.whileClosed(ctx, active[0], func(ctx context.Context) (err error) {
			changes, toDo, err = p.copyAccess(ctx, true)
			return err
		})
		for _, line := range changes {
			p.Notice("As on the source: " + line)
		}
	default:
		for _, line := range changes {
			p.Notice("The switch would " + line)
		}
	}
	for _, line := range toDo {
		p.Notice(line)
	}
	return failed
}

// fence makes the source's topics copies of the destination's. So a mirror in the other direction can begin at once.
func (p *promotion) fence(ctx context.Context, s *survey) error {
	var changes []keyChange
	for _, own := range p.pairs {
		if own.source == nil {
			continue
		}
		closed := originOf(s.destination.id, own.copy.TopicID).after(own.origin.era, time.Now())
		present, _ := parseOrigin(own.source.closedFor)
		if own.source.closedFor != "" && (!present.isSameTopic(closed) || present.step != "") {
			return fmt.Errorf("topic %s is closed for %q on the source", own.name, own.source.closedFor)
		}
		changes = append(changes, keyChange{own.name, own.source.closedFor, cmp.Or(own.source.closedFor, closed.String())})
		if own.source.closedFor == "" {
			p.fenced = append(p.fenced, keyChange{own.name, "", closed.String()})
		}
	}
	return changeKeys(ctx, p.Source.Client, changes)
}

// giveUp admits the other mirrors again, and then the source's producers. The first change succeeds only if no later
// command has taken the copies over, which may rely on the fence.
func (p *promotion) giveUp(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	var changes, opened []keyChange
	for _, own := range p.pairs {
		changes = append(changes, keyChange{own.name, own.origin.during(p.step).String(), own.origin.during("").String()})
	}
	for _, c := range p.fenced {
		opened = append(opened, keyChange{c.topic, c.to, ""})
	}
	err := changeKeys(ctx, p.Destination.Client, changes)
	if err != nil {
		err = fmt.Errorf("no mirror can continue until this command is repeated: %w", err)
	} else if len(opened) > 0 {
		err = changeKeys(ctx, p.Source.Client, opened)
	}
	if p.isFenced && (err != nil || len(opened) < len(p.sources())) {
		p.Notice("The source's topics may stay closed. Repeat this command, or open them there with 'gregor mirror promote --failover'.")
	}
	return cmp.Or(err, errors.New("nothing was promoted"))
}

func (p *promotion) addEndsWithoutSource(ctx context.Context, ends map[string][]int64) error {
	rest := slices.DeleteFunc(slices.Clone(p.pairs), func(own *pair) bool { return ends[own.name] != nil })
	more, err := listOffsets(ctx, p.Destination.Client, copiesOf(rest), logread.End)
	maps.Copy(ends, more)
	return err
}

// checkSourceStayed fails if the source has got records since the switch, from a producer that was only pausing.
func (p *promotion) checkSourceStayed(ctx context.Context, before map[string][]int64) ([]End, error) {
	var after map[string][]int64
	err := logread.Retry(ctx, changeWait, func() error {
		now, err := listSite(ctx, p.Source.Client, p.Topics)
		if err == nil {
			after, err = listOffsets(ctx, p.Source.Client, slices.Collect(maps.Values(now.topics)), logread.LogEnd)
		}
		return err
	})
	if err != nil {
		return listEnds(before, nil, Promoted), fmt.Errorf("the topics are open, but it is not known whether the source got more records: %w", err)
	}
	list := listEnds(before, after, Promoted)
	var errs []error
	for i, e := range list {
		if e.SourceEnd > e.End {
			list[i].Result = Failed
			errs = append(errs, fmt.Errorf("%s-%d is open, but the source has since got the offsets from %d to %d, which only it has; stop its producers",
				e.Topic, e.Partition, e.End, e.SourceEnd-1))
		}
	}
	return list, errors.Join(errs...)
}

func changeSteps(ctx context.Context, cl *kgo.Client, pairs []*pair, step string) error {
	var changes []keyChange
	for _, p := range pairs {
		changes = append(changes, keyChange{p.name, p.copy.closedFor, p.origin.during(step).String()})
	}
	return changeKeys(ctx, cl, changes)
}

// open admits producers to copies that have the given log ends.
func open(ctx context.Context, cl *kgo.Client, pairs []*pair, step string, ends map[string][]int64) error {
	var changes []keyChange
	for _, p := range pairs {
		changes = append(changes, keyChange{p.name, p.origin.during(step).String(), ""})
	}
	if err := changeKeys(ctx, cl, changes); err != nil {
		return err
	}
	recordSwitch(ctx, cl, pairs, ends)
	return nil
}

func copiesOf(pairs []*pair) (list []*siteTopic) {
	for _, p := range pairs {
		list = append(list, p.copy)
	}
	return list
}

// listEnds has a line for each partition of a copy or of its source.
func listEnds(copies, sources map[string][]int64, result string) (list []End) {
	for _, name := range slices.Sorted(maps.Keys(copies)) {
		for i := range max(len(copies[name]), len(sources[name])) {
			e := End{Topic: name, Partition: int32(i), SourceEnd: int64(ids.NoOffset), Result: result}
			if i < len(copies[name]) {
				e.End = copies[name][i]
			}
			if i < len(sources[name]) {
				e.SourceEnd = sources[name][i]
			}
			list = append(list, e)
		}
	}
	return list
}
