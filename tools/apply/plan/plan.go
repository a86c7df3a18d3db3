// Package plan is the pure core of gregor apply and gregor export. It compares a file with the state of a cluster.
//
// A plan depends on nothing else, so a second run changes nothing, and an interrupted run can be repeated.
// A plan has no way to delete a topic or a queue.
package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// State is the part of a cluster that a file concerns.
type State struct {
	Topics map[string]Topic
	Queues map[string]Queue
	Users  map[string]User
	ACLs   []acl.Binding
	Quotas []quota.Quota

	// TopicDefaults are the settings that a new topic gets from the brokers. They may be unknown.
	TopicDefaults map[string]string
	// RejectedLetterTopics counts, by topic, the elements of share.LetterTopicChoices that the topic rules reject.
	RejectedLetterTopics map[string]int

	// Support is known only if QueueThatNeedsSupport returns a queue.
	Support share.Support

	LacksAuthorizer bool
	// CallerOperations has bit n set if the brokers allow the caller operation n on the cluster.
	CallerOperations int32
	// NodeMechanisms are the SCRAM mechanisms with which the nodes may authenticate, and OfferedMechanisms those of any listener.
	NodeMechanisms, OfferedMechanisms []string
	// BrokerSettings are nil unless the plan needs them.
	BrokerSettings map[string]string
}

// Topic is an existing topic.
type Topic struct {
	Partitions, Replicas int // Replicas is that of partition 0
	transfer.Settings
	// OtherReplicas counts the partitions with another number of replicas, as after an interrupted reassignment.
	OtherReplicas int
}

// Queue is a share group. It can have settings before it exists, and has no topics then.
type Queue struct {
	Topics []string
	transfer.Settings
	HasWorkers bool
	// UnstartedTopics are those of Topics with a partition that no worker has fetched from yet.
	UnstartedTopics []string
}

// User is an existing user.
type User struct {
	Iterations map[string]int32 // by mechanism
	Password   Comparison
	IsManual   bool // another tool has set the password
	IsRotating bool // the user has a second password
}

// Comparison says how a stored password relates to the declared one. For several credentials, the highest value counts.
type Comparison int

// The results of a comparison.
const (
	Unknown Comparison = iota
	Same
	Different
)

// The kinds that can be pruned.
const (
	Users    = "users"
	ACLs     = "acls"
	Quotas   = "quotas"
	Settings = "settings"
)

// Everything is the scope that also includes wildcards, default quotas and the ACLs of the cluster.
const Everything = "*"

// Options say what a plan may remove, and what it tolerates.
type Options struct {
	Prune  []string // kinds
	Scope  []string // prefixes of names, or Everything
	Caller string   // the user who applies the file; "" if it is not known
	// CallerMechanism is the caller's SASL mechanism; "" if it is not known.
	CallerMechanism string
	// KeepsLayout accepts a topic with more partitions or another replication factor, with a warning.
	KeepsLayout bool
}

// prunes reports whether an undeclared thing is removed. The name is "" for a thing that belongs to no team.
func (o Options) prunes(kind, name string) bool {
	includes := func(prefix string) bool { return prefix == Everything || strings.HasPrefix(name, prefix) }
	return slices.Contains(o.Prune, kind) && slices.ContainsFunc(o.Scope, includes)
}

// The actions of a Change.
const Add, Alter, Remove = "add", "change", "remove"

// Change is one line of a plan. Its JSON names must not change, because scripts use them.
type Change struct {
	Action          string `json:"action"`
	Kind            string `json:"kind"` // topic, queue, user, acl or quota
	Name            string `json:"name"`
	Key             string `json:"key,omitempty"`
	Old             string `json:"old,omitempty"`
	New             string `json:"new,omitempty"`
	DeletesRecords  bool   `json:"deletesRecords,omitempty"`
	LocksOutClients bool   `json:"locksOutClients,omitempty"`
	// Consequences and DeletesRecords depend on the records, so package apply sets them.
	Consequences consequence.List `json:"consequences,omitempty"`
}

// String returns a line of a diff.
func (c Change) String() string {
	sign := map[string]string{Add: "+", Alter: "~", Remove: "-"}[c.Action]
	text := sign + " " + c.Kind + " " + c.Name
	if c.Key != "" {
		text += ": " + c.Key
	}
	if c.Action == Alter && c.Old != "" {
		text += " " + withUnit(c.Key, c.Old) + " -> " + withUnit(c.Key, c.New)
	} else if value := c.Old + c.New; value != "" {
		text += " " + withUnit(c.Key, value)
	}
	if c.DeletesRecords {
		text += "  (CAN DELETE RECORDS)"
	}
	if c.Consequences.Has(consequence.Reorders) {
		text += "  (CAN BREAK THE ORDER OF A QUEUE)"
	}
	if c.LocksOutClients {
		text += "  (LOCKS OUT CLIENTS WITH THE OLD PASSWORD)"
	}
	return human.Text(text)
}

// withUnit adds a time in the largest unit that needs no rounding, as in "2592000000 (30d)".
func withUnit(key, value string) string {
	ms, err := strconv.ParseInt(value, 10, 64)
	if err != nil || ms <= 0 || !strings.HasSuffix(key, ".ms") {
		return value
	}
	for _, unit := range []struct {
		name string
		ms   int64
	}{{"d", 86_400_000}, {"h", 3_600_000}, {"min", 60_000}, {"s", 1000}} {
		if ms%unit.ms == 0 {
			return fmt.Sprintf("%s (%d%s)", value, ms/unit.ms, unit.name)
		}
	}
	return value
}

// Plan lists the differences: Changes for the reader, and the other fields for the requests.
type Plan struct {
	Changes  []Change
	Warnings []string
	// UnevenTopics have the declared number of replicas in only some partitions. No plan repairs that.
	UnevenTopics []string
	// NegotiableTopics are the new dead-letter topics that can get other settings if the topic rules reject these.
	NegotiableTopics []string
	// Postponed names the queues that cannot follow the file while their workers run. The plan omits them.
	Postponed error

	NewTopics, GrownTopics []spec.Topic
	TopicEdits             []Edit
	Queues                 []QueueChange
	Passwords              []Password
	RemovedUsers           []string
	RemovedCredentials     []Credential
	NewACLs, RemovedACLs   []acl.Binding
	Quotas                 []QuotaChange
	RemovedQuotas          []quota.Quota
}

// DeletingNames returns the topics and queues with a change that can delete records.
func (p *Plan) DeletingNames() (names []string) {
	for _, c := range p.Changes {
		if c.DeletesRecords {
			names = append(names, c.Name)
		}
	}
	return slices.Compact(names)
}

// Consequences returns those of all changes.
func (p *Plan) Consequences() (all consequence.List) {
	for _, c := range p.Changes {
		all = append(all, c.Consequences...)
	}
	return all
}

// Edit changes the settings of a topic or a queue.
type Edit struct {
	At spec.Position
	config.Edit
}

// QueueChange is a queue that differs.
type QueueChange struct {
	Edit
	// ExistingTopics and NewTopics are those that the queue must begin to read.
	// The plan creates the new ones, unless an earlier run has done so.
	ExistingTopics, NewTopics []string
	// StartedTopics are those that the workers of a new queue read already.
	StartedTopics []string
	From          string // for ExistingTopics and StartedTopics: earliest, latest or ""
	IsNew         bool   // the group reads no topic yet, or is no queue yet
	// FinalReset replaces share.StartOfNewTopics when NewTopics have offsets. It is "" if the queue does not need that.
	FinalReset string
}

// Password sets all credentials of a user.
type Password struct {
	spec.User
	Iterations map[string]int32 // by mechanism
}

// Credential is the stored password of a user for one mechanism.
type Credential struct {
	At              spec.Position
	User, Mechanism string
}

// QuotaChange sets limits of one entity.
type QuotaChange struct {
	At     spec.Position
	Entity quota.Entity
	Set    []quota.Quota
}

type planner struct {
	Plan
	Options
	file     *spec.File
	state    *State
	problems spec.Problems
	implied  map[string]bool // the dead-letter topics that only a queue names
	// protected contains the principals that the nodes or the caller may be.
	protected map[string]bool
	vital     map[string]bool // the principals with CLUSTER_ACTION
	hasACL    map[string]bool // the principals that an ACL names

	blockedQueues []string      // their workers prevent a change
	postponed     spec.Problems // the reasons for blockedQueues
}

// Make returns the plan, or an error with one line for each entry that the cluster cannot follow.
func Make(f *spec.File, s *State, o Options) (*Plan, error) {
	if err := checkPruning(f, o); err != nil {
		return nil, err
	}
	completed := *f // gets what the file implies
	completed.Topics = slices.Clone(f.Topics)
	p := &planner{Options: o, file: &completed, state: s, protected: protectedPrincipals(s.ACLs, o.Caller)}
	p.vital = transfer.VitalPrincipals(s.ACLs)
	p.hasACL = map[string]bool{}
	for _, a := range s.ACLs {
		p.hasACL[a.Principal] = true
	}
	for _, name := range f.Empty {
		p.warn(name + " declares nothing: restore its entries, or leave it out")
	}
	p.addLetterTopics()
	p.addTopicDefaults()
	p.planTopics()
	p.planQueues()
	p.planUsers()
	p.planACLs()
	p.planQuotas()
	if err := p.problems.Err(); err != nil {
		return nil, err
	}
	if len(p.blockedQueues) > 0 {
		return p.planRest(f)
	}
	return &p.Plan, nil
}

// planRest plans without the blocked queues, so that the workers of one team do not stop the changes of the others.
func (p *planner) planRest(f *spec.File) (*Plan, error) {
	file, omitted := withoutQueues(f, p.state, p.blockedQueues)
	rest, err := Make(file, p.state, p.Options)
	if err != nil {
		return nil, err
	}
	rest.Postponed = fmt.Errorf("%w\nthe plan omits %s", p.postponed.Err(), human.Text(strings.Join(omitted, ", ")))
	return rest, nil
}

// checkPruning rejects what a failed template or a truncated file would produce.
func checkPruning(f *spec.File, o Options) error {
	isMissing := map[string]bool{Users: f.Users == nil, ACLs: f.ACLs == nil, Quotas: f.Quotas == nil}
	for _, kind := range o.Prune {
		if len(f.Empty) > 0 {
			return fmt.Errorf("%s:1: the file is empty, so nothing is pruned: restore its entries, or leave it out", human.Text(f.Empty[0]))
		}
		if isMissing[kind] {
			return fmt.Errorf(`no file has the section %s, so nothing is pruned: write "%[1]s: []" to remove all within the scope`, kind)
		}
	}
	return nil
}

func (p *planner) show(c Change) { p.Changes = append(p.Changes, c) }

func (p *planner) warn(text string) { p.Warnings = append(p.Warnings, text) }
