package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// Demoted says what becomes of a topic of the former source. Its JSON names must not change, because scripts use them.
type Demoted struct {
	Topic  string `json:"topic"`
	Action string `json:"action"`           // keep, or replace if it has records that the source may lack
	Reason string `json:"reason,omitempty"` // for replacing it
	Result string `json:"result"`           // possible, demoted or failed
}

// Demotion says how topics become copies.
type Demotion struct {
	Execute bool
	// Save makes a complete backup of topics. It is nil if the user has named no target.
	Save func(ctx context.Context, topics []string) error
}

var errUnproven = errors.New("the source has none of its last records any more, so they cannot be compared")

// Demote turns topics of the destination into copies: promoted topics, former sources, and copies that have stopped. A topic
// that is a prefix of the source's topic is kept. Any other topic is backed up, deleted and created again.
func (m *Mirror) Demote(ctx context.Context, how Demotion) ([]Demoted, error) {
	return (&demotion{m, how}).run(ctx)
}

// demotion is one call of Demote.
type demotion struct {
	*Mirror
	Demotion
}

func (d *demotion) run(ctx context.Context) ([]Demoted, error) {
	s := d.state.Load().survey
	last, err := readReports(ctx, d.Destination.Client)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", ReportGroup, err)
	}
	pairs, err := d.chooseDemoted(s, last)
	if err != nil {
		return nil, err
	}
	d.noticeTopicsWithoutSource(s)
	differences, err := d.findDifferences(ctx, s, pairs)
	if err == nil && len(differences) > 0 && d.Save == nil {
		err = errors.New("some topics have records that the source may not have; add --save-to with the place of a backup for them")
	}
	if err == nil {
		err = checkProtection(pairs, differences)
	}
	if err != nil || !d.Execute {
		return listDemoted(pairs, differences, Possible), err
	}
	wasCopy := map[string]bool{}
	for _, p := range pairs {
		wasCopy[p.name] = p.copy.closedFor != ""
	}
	// Producers may have written since the comparison.
	if s, pairs, err = d.closeForDemotion(ctx, s, pairs, differences); err == nil {
		differences, err = d.findDifferences(ctx, s, pairs)
	}
	if err == nil {
		err = checkProtection(slices.DeleteFunc(slices.Clone(pairs), func(p *pair) bool { return wasCopy[p.name] }), differences)
	}
	if err == nil {
		err = d.finishDemotion(ctx, s, pairs, differences)
	}
	if err != nil {
		return listDemoted(pairs, differences, Failed), fmt.Errorf("%w; the topics stay closed, so repeat the command", err)
	}
	return listDemoted(pairs, differences, "demoted"), nil
}

// chooseDemoted takes a moved topic, or an unrelated topic of the same name, only if the user has named that topic.
func (d *demotion) chooseDemoted(s *survey, last reports) (pairs []*pair, _ error) {
	for _, p := range s.sorted() {
		isNamed := d.Topics.isNamed(p.name)
		switch {
		case !isNamed && p.isLost:
			return nil, fmt.Errorf("topic %s: the source has lost all copied topics, so this may be the only copy; "+
				"open it with 'gregor mirror promote --failover', or name the topics to replace", p.name)
		case !isNamed && (!s.isOver || p.wasMoved) && s.isMoved(p, last.of(p)):
			d.Notice(p.name + " has moved to this cluster, so it stays open unless you name it.")
		case p.role == promoted, p.role == copied, p.role == fenced, p.role == outdated, p.role == unrelated && isNamed,
			p.role == changing && p.origin.step == demoting:
			// Otherwise a command on the wrong cluster would close the only open topic.
			if o, _ := parseOrigin(p.source.closedFor); o.cluster == s.destination.id {
				return nil, fmt.Errorf("topic %s: the source's topic is itself a copy of this one; --source names the cluster that producers use", p.name)
			}
			pairs = append(pairs, p)
		case p.role == unreadable, p.role == changing, isNamed:
			return nil, fmt.Errorf("topic %s: %w", p.name, cmp.Or(p.problem(), errors.New("the destination has no such topic")))
		case p.role == unrelated:
			d.Notice(p.name + " was never a copy, nor the source of one, so it stays open unless you name it.")
		}
	}
	if len(pairs) == 0 {
		return nil, errors.New("no chosen topic was a copy of this source, or the source of its copy")
	}
	return pairs, nil
}

// noticeTopicsWithoutSource names the topics that were created just before a failover, or deleted on the source since.
func (d *demotion) noticeTopicsWithoutSource(s *survey) {
	names := slices.DeleteFunc(s.destination.openTopics(), func(name string) bool { return s.pairs[name] != nil })
	if len(names) > 0 {
		d.Notice(fmt.Sprintf("These topics stay open, because the source does not have them: %s. "+
			"A mirror's --remove-access has no effect until you delete them, or name them in its --exclude.", group.ShortList(names, ", ")))
	}
}

// checkProtection refuses to replace a topic that its operator has protected. It ignores the protection that a copy has
// inherited from its source, and the one that the registry gives to _schemas.
func checkProtection(pairs []*pair, differences map[string]error) error {
	var errs []error
	for _, p := range pairs {
		isOwn := p.copy.closedFor == "" || p.origin.step == demoting && p.origin.era != 0
		if differences[p.name] != nil && p.copy.isProtected && isOwn && p.name != ids.SchemasTopic {
			errs = append(errs, fmt.Errorf("topic %s must be replaced, but is protected from deletion; "+
				"run 'gregor config set topic %[1]s %s=false'", p.name, protectionKey))
		}
	}
	return errors.Join(errs...)
}

// findDifferences returns why topics must be replaced, by name.
func (d *demotion) findDifferences(ctx context.Context, s *survey, pairs []*pair) (map[string]error, error) {
	reports, err := readReports(ctx, d.Destination.Client)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", ReportGroup, err)
	}
	differences, pending := map[string]error{}, map[string]*topicCopy{}
	for _, p := range pairs {
		switch r := reports.of(p); {
		case p.role == outdated:
			differences[p.name] = errors.New("the source has deleted it and created it again")
		case r.Stopped > 0 && p.copy.closedFor != "":
			differences[p.name] = errors.New("the mirror has stopped one of its partitions")
		case len(p.copy.Partitions) > len(p.source.Partitions):
			differences[p.name] = errors.New("it has more partitions than the source")
		default:
			pending[p.name] = resume(s, p, r)
		}
	}
	err = logread.Retry(ctx, transfer.DefaultWait, func() error {
		failure := d.compareAll(ctx, s, pending, differences)
		if failure == nil {
			return nil
		}
		if later, err := takeSurvey(ctx, d.Source, d.Destination, d.Topics); err == nil && later.hasSamePartitions(s, pending) {
			s = later // for its leaders
		}
		return errors.New(failure.Error()) // any code may be temporary
	})
	return differences, err
}

func (s *survey) hasSamePartitions(other *survey, topics map[string]*topicCopy) bool {
	isSame := func(a, b *siteTopic) bool {
		return a != nil && a.TopicID == b.TopicID && len(a.Partitions) >= len(b.Partitions)
	}
	for name := range topics {
		if !isSame(s.source.topics[name], other.source.topics[name]) || !isSame(s.destination.topics[name], other.destination.topics[name]) {
			return false
		}
	}
	return true
}

// compareAll removes the topics from `pending` that are decided.
func (d *demotion) compareAll(ctx context.Context, s *survey, pending map[string]*topicCopy, differences map[string]error) (failure error) {
	equal := map[string]int{}
	d.compareCopies(ctx, s, pending, func(c *cursor, err error) {
		name := c.to.Topic
		// A closed copy has only records of the source. Any other topic must prove that.
		wasOpen := s.pairs[name].role != copied
		switch {
		case isStop(err):
			differences[name] = fmt.Errorf("partition %d has other records than the source", c.to.Partition)
		case err != nil:
			failure = fmt.Errorf("%s-%d: %w", name, c.to.Partition, err)
		case wasOpen && !c.isProven:
			differences[name] = cmp.Or(differences[name], fmt.Errorf("partition %d: %w", c.to.Partition, errUnproven))
		default:
			equal[name]++
		}
	})
	maps.DeleteFunc(pending, func(name string, t *topicCopy) bool {
		return differences[name] != nil || equal[name] == len(t.partitions)
	})
	for name := range pending {
		failure = cmp.Or(failure, fmt.Errorf("a partition of %s has no leader; start its brokers, or add --exclude", name))
	}
	return failure
}

// closeForDemotion closes all topics except the copies that can continue, and returns a new survey.
func (d *demotion) closeForDemotion(ctx context.Context, s *survey, pairs []*pair, differences map[string]error) (*survey, []*pair, error) {
	var changes []keyChange
	for _, p := range pairs {
		switch {
		case p.role == promoted, p.role == unrelated:
			changes = append(changes, keyChange{p.name, p.copy.closedFor, s.originFor(p).after(0, time.Now()).during(demoting).String()})
		case p.role != copied || differences[p.name] != nil: // its origin and its report may be what shows the difference
			changes = append(changes, keyChange{p.name, p.copy.closedFor, p.origin.during(demoting).String()})
		}
	}
	if err := changeKeys(ctx, d.Destination.Client, changes); err != nil {
		return nil, pairs, err
	}
	later, err := d.awaitSurvey(ctx)
	if err != nil {
		return nil, pairs, err
	}
	closed := make([]*pair, len(pairs))
	for i, p := range pairs {
		closed[i] = later.pairs[p.name]
		if closed[i] == nil || !slices.Contains([]role{copied, changing, outdated}, closed[i].role) {
			return nil, pairs, fmt.Errorf("topic %s has just changed", p.name)
		}
	}
	return later, closed, nil
}

func (d *demotion) finishDemotion(ctx context.Context, s *survey, pairs []*pair, differences map[string]error) error {
	closed := slices.DeleteFunc(slices.Clone(pairs), func(p *pair) bool { return p.origin.step != demoting })
	replaced := slices.DeleteFunc(slices.Clone(closed), func(p *pair) bool { return differences[p.name] == nil })
	kept := slices.DeleteFunc(slices.Clone(closed), func(p *pair) bool { return differences[p.name] != nil })
	if len(replaced) < len(differences) || len(replaced) > 0 && d.Save == nil {
		return errors.New("a topic has just got other records than the source, which need --save-to")
	}
	if len(replaced) > 0 {
		for name, err := range d.create(ctx, s, replaced, true) {
			if err != nil {
				return fmt.Errorf("topic %s: %w", name, err)
			}
		}
		if err := d.Save(ctx, namesOf(replaced)); err != nil {
			return fmt.Errorf("nothing was deleted, because the backup has failed: %w", err)
		}
		if err := logread.Retry(ctx, changeWait, func() error { return d.rewindToSource(ctx, s, kept) }); err != nil {
			return err
		}
	}
	for _, p := range replaced {
		if err := d.liftProtection(ctx, p); err != nil {
			return fmt.Errorf("topic %s: %w", p.name, err)
		}
		if err := deleteTopic(ctx, d.Destination.Client, p.copy); err != nil {
			return fmt.Errorf("topic %s: %w", p.name, err)
		}
		if err := d.create(ctx, s, []*pair{p}, false)[p.name]; err != nil {
			return fmt.Errorf("topic %s: %w", p.name, err)
		}
	}
	if err := logread.Retry(ctx, changeWait, func() error { return adoptOffsets(ctx, d.Destination.Client, namesOf(kept)) }); err != nil {
		return err
	}
	return changeSteps(ctx, d.Destination.Client, kept, "")
}

func (d *demotion) liftProtection(ctx context.Context, p *pair) error {
	if !p.copy.isProtected {
		return nil
	}
	e := editOf(p.name, p.copy.closedFor)
	e.Set = map[string]string{protectionKey: "false"}
	return logread.Retry(ctx, changeWait, func() error { return alterAll(ctx, d.Destination.Client, []config.Edit{e})[p.name] })
}

// rewindToSource moves back the groups that are ahead of the source's, because the topics with their results are about
// to be deleted. A group that the source does not know returns to the log start.
func (d *demotion) rewindToSource(ctx context.Context, s *survey, kept []*pair) error {
	if len(kept) == 0 {
		return nil
	}
	chosen := Selection{Names: namesOf(kept)}
	own, _, err := readAllGroups(ctx, d.Destination.Client, chosen)
	if err != nil {
		return fmt.Errorf("the destination: %w", err)
	}
	sources, _, err := readAllGroups(ctx, d.Source.Client, chosen)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	starts, err := listOffsets(ctx, d.Destination.Client, copiesOf(kept), logread.Start)
	if err != nil {
		return fmt.Errorf("the destination: %w", err)
	}
	var inUse []string
	for _, g := range own.sorted() {
		ahead := offsets{}
		for tp, o := range own[g] {
			to := sources[g][tp]
			if list := starts[tp.Topic]; int(tp.Partition) < len(list) {
				to.at = max(to.at, list[tp.Partition])
			}
			if o.at > to.at {
				ahead[tp] = to
			}
		}
		if err := commit(ctx, d.Destination.Client, g, ahead, s.destination.topics); errors.Is(err, errHasMembers) {
			inUse = append(inUse, g.name)
		} else if err != nil {
			return err
		}
	}
	if len(inUse) > 0 {
		return logread.Permanent(fmt.Errorf("these groups have members here, which must stop: %s", group.ShortList(inUse, ", ")))
	}
	return nil
}

func listDemoted(pairs []*pair, differences map[string]error, result string) (list []Demoted) {
	for _, p := range pairs {
		d := Demoted{Topic: p.name, Action: "keep", Result: result}
		if err := differences[p.name]; err != nil {
			d.Action, d.Reason = "replace", err.Error()
		}
		list = append(list, d)
	}
	return list
}
