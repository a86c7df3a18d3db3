package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// Export returns the file that describes a cluster. It returns no partial file, because pruning with that would revoke access.
func Export(ctx context.Context, cl *kgo.Client) (*spec.File, error) {
	groups, err := group.List(ctx, cl)
	if err != nil {
		return nil, err
	}
	var queues []string
	for _, g := range groups {
		if g.IsShare() {
			queues = append(queues, g.Group)
		}
	}
	r := &reader{Run: &Run{Client: cl}}
	err = errors.Join(r.readTopics(ctx, &spec.File{}, nil), r.readQueues(ctx, queues), r.readUsers(ctx, nil), r.readACLs(ctx), r.readQuotas(ctx))
	if err != nil {
		return nil, err
	}
	return plan.Export(&r.state)
}

// reader fills a state.
type reader struct {
	*Run
	state plan.State
}

// readState reads only what the file concerns, so that a team needs no rights beyond its own topics.
// It also returns the file with the defaults of its queues.
func (r *Run) readState(ctx context.Context, f *spec.File) (_ *plan.State, _ *spec.File, err error) {
	in := &reader{Run: r}
	prunes := func(kind string) bool { return slices.Contains(r.Prune, kind) }
	errs := []error{in.readQueues(ctx, plan.QueueNames(f))}
	if queue := plan.QueueThatNeedsSupport(f, &in.state, r.Options); queue != "" {
		if in.state.Support, err = share.AskSupport(ctx, r.Client, queue); err != nil {
			return nil, nil, err
		}
	}
	f = plan.WithFailureDefaults(f, &in.state, r.Options)
	errs = append(errs, in.readTopics(ctx, f, plan.TopicNames(f)))
	in.readTopicDefaults(ctx, f)
	if len(f.Users) > 0 || prunes(plan.Users) {
		errs = append(errs, in.readUsers(ctx, f.Users))
	}
	if len(f.Quotas) > 0 || prunes(plan.Quotas) {
		errs = append(errs, in.readQuotas(ctx))
	}
	mayRemoveCredentials := prunes(plan.Users) || in.hasUndeclaredMechanism(f.Users)
	mayRevoke := mayRemoveCredentials || prunes(plan.ACLs) || prunes(plan.Quotas) // the ACLs show whom to protect
	if len(f.ACLs) > 0 || mayRevoke {
		errs = append(errs, in.readACLs(ctx), in.readCallerOperations(ctx))
	}
	needsMechanisms := mayRemoveCredentials || slices.ContainsFunc(f.Users, func(u spec.User) bool { return len(u.Mechanisms) == 1 })
	if needsMechanisms || slices.ContainsFunc(f.ACLs, func(a spec.ACL) bool { return acl.NeedsSettings(a.Principal) }) {
		in.state.BrokerSettings = acl.BrokerSettings(ctx, r.Client)
	}
	if needsMechanisms {
		settings := in.state.BrokerSettings
		in.state.NodeMechanisms = user.MechanismsIn(settings, prop.SASLMechanismInterBrokerProtocol.Name(), prop.SASLMechanismControllerProtocol.Name())
		in.state.OfferedMechanisms = user.MechanismsIn(settings, prop.SASLEnabledMechanisms.Name())
	}
	return &in.state, f, errors.Join(errs...)
}

func (r *reader) hasUndeclaredMechanism(declared []spec.User) bool {
	for _, u := range declared {
		for mechanism := range r.state.Users[u.Name].Iterations {
			if u.Mechanisms != nil && !slices.Contains(u.Mechanisms, mechanism) {
				return true
			}
		}
	}
	return false
}

// readTopics reads all but the internal topics if names is nil.
func (r *reader) readTopics(ctx context.Context, f *spec.File, names []string) error {
	found, list, err := topic.Read(ctx, r.Client, names)
	isPartialExport := names == nil && err != nil
	if found == nil || isPartialExport { // the errors of single partitions must not prevent the repair of a sick cluster
		return err
	}
	for _, name := range found.Names() {
		err := found.Err(name)
		isMissing := errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException)
		if err != nil && !isMissing {
			return fmt.Errorf("topic %s: %w", human.Text(name+plan.LetterTopicHint(f, name)), err)
		}
	}
	topics := make(map[string]plan.Topic, len(list))
	for _, t := range list {
		isInternal := t.Internal || admin.IsInternalTopic(t.Topic) || t.Topic == transfer.AccessHistoryTopic
		if names != nil || !isInternal {
			topics[t.Topic] = plan.Topic{Partitions: len(t.Partitions), Replicas: t.Replicas,
				OtherReplicas: t.OtherReplicas()}
		}
	}
	for name, settings := range transfer.ReadSettings(ctx, r.Client, slices.Collect(maps.Keys(topics))) {
		if settings.Err != nil {
			return fmt.Errorf("the settings of the topic %s: %w", name, settings.Err)
		}
		t := topics[name]
		t.Settings = settings
		topics[name] = t
	}
	r.state.Topics = topics
	return nil
}

// readTopicDefaults asks with the name of a missing topic, because a team may create only its own.
func (r *reader) readTopicDefaults(ctx context.Context, f *spec.File) {
	if !plan.NeedsTopicDefaults(f) {
		return
	}
	declared := map[string]spec.Topic{}
	for _, t := range f.Topics {
		declared[t.Name] = t
	}
	for _, name := range plan.TopicNames(f) {
		if _, exists := r.state.Topics[name]; exists || admin.IsInternalTopic(name) {
			continue
		}
		t := declared[name]
		probe := topic.Spec(name, int32(cmp.Or(t.Partitions, -1)), int16(cmp.Or(t.Replicas, -1)), nil)
		answer, _ := topic.Create(ctx, r.Client, probe, topic.How{ValidateOnly: true}) // the plan works without them
		r.state.TopicDefaults = topic.SettingsOf(answer)
		return
	}
}

func (r *reader) readQueues(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	r.state.Queues = map[string]plan.Queue{}
	settings := transfer.ReadGroupSettings(ctx, r.Client, names)
	offsets := share.AskOffsets(ctx, r.Client, names...)
	groups := share.AskGroups(ctx, r.Client, names)
	for _, name := range names {
		err := cmp.Or(settings[name].Err, offsets[name].Err)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("queue %s: %w", human.Text(name), err)
		}
		q := plan.Queue{Settings: settings[name]}
		q.HasWorkers = hasWorkers(groups[name])
		for _, t := range offsets[name].Topics {
			q.Topics = append(q.Topics, t.Topic)
			for _, p := range t.Partitions {
				if p.StartOffset < 0 {
					q.UnstartedTopics = append(q.UnstartedTopics, t.Topic)
					break
				}
			}
		}
		r.state.Queues[name] = q
	}
	return nil
}

func hasWorkers(g share.Description) bool {
	if g.Err != nil {
		return errors.Is(g.Err, kerr.TopicAuthorizationFailed) // a worker reads a topic that this user may not describe
	}
	return len(g.Members) > 0
}

func (r *reader) readACLs(ctx context.Context) (err error) {
	r.state.ACLs, err = transfer.ACLs(ctx, r.Client)
	r.state.LacksAuthorizer = errors.Is(err, kerr.SecurityDisabled)
	if r.state.LacksAuthorizer {
		return nil
	}
	return during("read the ACLs", err)
}

func (r *reader) readCallerOperations(ctx context.Context) (err error) {
	r.state.CallerOperations, err = admin.ClusterOperations(ctx, r.Client)
	return during("read the rights of this user", err)
}

func (r *reader) readQuotas(ctx context.Context) (err error) {
	r.state.Quotas, err = transfer.Quotas(ctx, r.Client)
	return during("read the quotas", err)
}

// during names the action that has failed. It returns nil for nil.
func during(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", human.Text(action), err)
}
