package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// Cluster contains the clients for one of the two clusters.
type Cluster struct {
	Client *kgo.Client
	Dialer *conn.Dialer
}

// Selection chooses topics. Without names and patterns it chooses all except the internal topics.
type Selection struct {
	Names          []string       // sorted
	Match, Exclude *regexp.Regexp // of whole names; nil = none
	// AddsSchemas adds _schemas to the chosen topics, because their records are unreadable without it.
	AddsSchemas bool
	// AddsRedriveNotes adds the notes of each chosen dead-letter topic, without which redrive would send its letters again.
	AddsRedriveNotes bool
	// AddsQueueLetters may be nil.
	AddsQueueLetters *QueueLetters

	auditTopics []string // of both clusters, whose nodes must be able to write them
	hasReserved bool     // names with two underscores need not be named
}

// IsAll reports whether the selection has neither names nor a pattern to match.
func (s Selection) IsAll() bool { return len(s.Names) == 0 && s.Match == nil }

// Has reports whether a topic is chosen. Names that begin with two underscores belong to brokers and their vendors.
func (s Selection) Has(name string) bool {
	switch {
	case admin.IsInternalTopic(name), name == transfer.AccessHistoryTopic, s.Exclude != nil && s.Exclude.MatchString(name):
		return false
	case s.isNamed(name), s.AddsSchemas && name == ids.SchemasTopic, s.AddsQueueLetters != nil && s.AddsQueueLetters.has(name):
		return true
	case s.AddsRedriveNotes && strings.HasSuffix(name, jobformat.NotesSuffix) && s.Has(strings.TrimSuffix(name, jobformat.NotesSuffix)):
		return true
	case slices.Contains(s.auditTopics, name):
		return false
	case s.IsAll():
		return s.hasReserved || !strings.HasPrefix(name, "__")
	}
	return s.Match != nil && s.Match.MatchString(name)
}

func (s Selection) isNamed(name string) bool {
	_, found := slices.BinarySearch(s.Names, name)
	return found
}

// auditTopicOf returns "" if a cluster has none, or does not say.
func auditTopicOf(ctx context.Context, cl *kgo.Client) string {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	name, _ := transfer.AuditTopic(ctx, cl) // a hosted cluster may refuse the request
	return name
}

// role is the relation of a destination's topic to the source's topic of the same name.
type role int

const (
	missing      role = iota // the destination has no such topic
	copied                   // it is a closed copy
	changing                 // it is a closed copy, on which a command works or has failed
	promoted                 // it is open, and one of the two began as a copy of the other
	unrelated                // it is open, and only has the same name
	fenced                   // it was closed by a switch to the source, which is still its copy
	outdated                 // it is a copy of a former topic of this name
	foreign                  // it is closed for a restore, or for another source
	orphaned                 // it is a copy of a topic that was deleted
	fromRegistry             // it is a closed _schemas, whose source is a registry instead of a topic
	abandoned                // it was deleted after its promotion
	unreadable               // one of the two has an error
)

// pair is a topic in both clusters. The source or the copy may be nil.
type pair struct {
	name         string
	source, copy *siteTopic
	origin       origin // of the copy
	role         role
	wasMoved     bool      // the topic has moved, and was then deleted on the destination
	isLost       bool      // the copy is orphaned or outdated, because the source has lost all topics; see lost_source.go
	completeAt   time.Time // of a copy that was lost before this process began, from its report
}

// survey is the state of both clusters at one time. It never changes.
type survey struct {
	source, destination *site
	pairs               map[string]*pair
	time                time.Time // before the first request
	// isOver means that the destination has taken over all copies. A mirror then changes nothing, not even for a new topic.
	isOver bool
}

var errSameCluster = logread.Permanent(errors.New("the source and the destination have the same cluster id; --source names the other cluster, which needs its own id"))

func takeSurvey(ctx context.Context, source, destination Cluster, chosen Selection) (*survey, error) {
	began := time.Now()
	to, err := readSite(ctx, destination.Client, chosen)
	if err != nil {
		return nil, fmt.Errorf("the destination: %w", err)
	}
	from, err := readSite(ctx, source.Client, chosen)
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	if from.id == to.id {
		return nil, errSameCluster
	}
	return newSurvey(from, to, began), nil
}

func newSurvey(source, destination *site, at time.Time) *survey {
	s := &survey{source: source, destination: destination, pairs: map[string]*pair{}, time: at}
	for _, name := range slices.Concat(source.names(), destination.names()) {
		p := &pair{name: name, source: source.topics[name], copy: destination.topics[name]}
		if p.copy != nil {
			p.origin, _ = parseOrigin(p.copy.closedFor)
		}
		if p.source != nil || p.origin.cluster == source.id {
			p.role = s.roleOf(p)
			s.pairs[name] = p
		}
	}
	s.isOver = len(s.with(promoted, abandoned, fenced)) > 0 && len(s.with(copied, fromRegistry)) == 0
	return s
}

func (s *survey) roleOf(p *pair) role {
	switch {
	case p.source == nil && p.origin.isRegistry() && p.origin.step != replacing:
		return fromRegistry
	case p.source == nil:
		return orphaned
	case p.source.err != nil, p.copy != nil && p.copy.err != nil:
		return unreadable
	case p.copy == nil:
		if o, _ := parseOrigin(p.source.closedFor); o.cluster == s.destination.id {
			return abandoned
		}
		return missing
	case p.copy.closedFor == "" && areRelated(s.source, s.destination, p.name):
		return promoted
	case p.copy.closedFor == "", p.origin.step == replacing:
		return unrelated
	case p.origin.cluster != s.source.id:
		return foreign
	case !p.origin.isSameTopic(s.originFor(p)):
		return outdated
	case s.isFenced(p):
		return fenced
	case p.origin.step != "":
		return changing
	}
	return copied
}

// isFenced decides between two topics of which each is closed as a copy of the other. The topic that was closed later may have more records.
func (s *survey) isFenced(p *pair) bool {
	o, _ := parseOrigin(p.source.closedFor)
	return o.cluster == s.destination.id && o.era < p.origin.era
}

// areRelated reports whether a topic of the destination began as a copy of the source, or the source's topic as a copy of it.
func areRelated(source, destination *site, name string) bool {
	_, isRelated := beganAsCopy(destination.topics[name].TopicID, source.id, name)
	if t := source.topics[name]; t != nil && !isRelated {
		_, isRelated = beganAsCopy(t.TopicID, destination.id, name)
	}
	return isRelated
}

// originFor returns the origin that a copy of the source's present topic has.
func (s *survey) originFor(p *pair) origin { return originOf(s.source.id, p.source.TopicID) }

// with returns the pairs that have one of the roles, sorted by name.
func (s *survey) with(roles ...role) (list []*pair) {
	for _, p := range s.pairs {
		if slices.Contains(roles, p.role) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b *pair) int { return strings.Compare(a.name, b.name) })
	return list
}

func (s *survey) sorted() []*pair {
	return slices.SortedFunc(maps.Values(s.pairs), func(a, b *pair) int { return strings.Compare(a.name, b.name) })
}

// checkNames returns an error if the source lacks a topic that was named.
func (s *survey) checkNames(chosen Selection) error {
	for _, name := range chosen.Names {
		if s.pairs[name] == nil {
			return fmt.Errorf("the source has no topic %q, or it is internal or excluded, or the user may not describe it", name)
		}
	}
	return nil
}

// problem says why a topic is not copied, and how to fix that. It is nil for a topic that is copied, or will be created.
func (p *pair) problem() error {
	if p.isLost {
		return errSourceLost
	}
	switch p.role {
	case changing:
		command := "promote"
		if p.origin.step == demoting {
			command = "demote"
		}
		return fmt.Errorf("'gregor mirror %s' works on it; if that command has ended, repeat it", command)
	case promoted:
		if p.source.closedFor != "" {
			return errors.New("it is open on the destination, and the source has only a copy; --source names the cluster that producers use")
		}
		return errors.New("it is open on the destination; 'gregor mirror demote' makes it a copy")
	case unrelated:
		return errors.New("the destination has its own topic of this name; delete that, or add --exclude")
	case fenced:
		return errors.New("a switch to the other cluster has closed it; repeat that 'gregor mirror promote', or open it with --failover")
	case outdated:
		return fmt.Errorf("the source has deleted it and created it again; %s", fixByReplacing)
	case foreign:
		return fmt.Errorf("it is closed for %q, not for this source; add --exclude", p.copy.closedFor)
	case orphaned:
		return errors.New("the source has deleted it, so this is the only copy; promote it, or delete it if nobody needs it")
	case abandoned:
		if p.wasMoved {
			return errors.New("it has moved, and was then deleted on the destination")
		}
		return errors.New("the source's topic is itself a copy of one that the destination has deleted")
	case unreadable:
		if isDenied(p.source.err) {
			return fmt.Errorf("the source: %w; the mirror's user needs DESCRIBE_CONFIGS on the topic", p.source.err)
		}
		if p.source.err != nil {
			return fmt.Errorf("the source: %w", p.source.err)
		}
		return fmt.Errorf("the destination: %w", p.copy.err)
	}
	return nil
}

const fixByReplacing = "'gregor mirror demote --save-to' saves the copy and begins a new one"
