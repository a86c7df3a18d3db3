package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
)

const (
	// recordsPerRequest is half of the metadata records that a controller writes for one request.
	recordsPerRequest = 5000
	// assumedPartitions stands for the cluster's default, which a team may not be allowed to read.
	assumedPartitions = 50
)

var offsetResetKey = prop.ShareAutoOffsetReset.Name()

// sender sends the requests of a plan.
type sender struct {
	*Run
	plan         *plan.Plan
	validateOnly bool
	file         *spec.File // nil unless errors need their hints

	problems     spec.Problems // the entries that the cluster has rejected
	lateStarts   spec.Problems // the new queues whose workers may have skipped records; they stop no step
	againstRules []string      // the topics that break a topic rule
	wasDenied    bool          // in a dry run
}

// step sends one kind of change. It records the errors of single entries, and returns that of a whole request.
type step func(context.Context) error

// validatedSteps returns the steps that honour validateOnly.
func (s *sender) validatedSteps() []step {
	return []step{s.prepareQueues, s.createTopics, s.growTopics, s.editSettings, s.startQueues, s.setQuotas}
}

func (s *sender) record(at spec.Position, err error) {
	code, _ := errors.AsType[*kerr.Error](err)
	isDenied := code == kerr.TopicAuthorizationFailed || code == kerr.GroupAuthorizationFailed || code == kerr.ClusterAuthorizationFailed
	if isDenied && s.DryRun {
		s.wasDenied = true
	} else if err != nil {
		s.problems.Add(at, "%v", err)
	}
}

// batches splits a list into requests by the number of metadata records of each element.
func batches[T any](list []T, records func(T) int) (out [][]T) {
	sum := 0
	for _, element := range list {
		if out == nil || sum+records(element) > recordsPerRequest {
			out = append(out, nil)
			sum = 0
		}
		sum += records(element)
		out[len(out)-1] = append(out[len(out)-1], element)
	}
	return out
}

func topicRecords(t spec.Topic) int {
	return 1 + cmp.Or(t.Partitions, assumedPartitions) + len(t.Config)
}

func editRecords(e plan.Edit) int { return len(e.Set) + len(e.Remove) }

func (s *sender) createTopics(ctx context.Context) error {
	for _, some := range batches(s.plan.NewTopics, topicRecords) {
		var specs []kmsg.CreateTopicsRequestTopic
		for _, t := range some {
			settings := map[string]*string{}
			for key, value := range t.Config {
				settings[key] = &value
			}
			specs = append(specs, topic.Spec(t.Name, int32(cmp.Or(t.Partitions, -1)), int16(cmp.Or(t.Replicas, -1)), settings))
		}
		responses, err := topic.CreateAll(ctx, s.Client, specs, topic.How{ValidateOnly: s.validateOnly})
		if err != nil {
			return during("create topics", err)
		}
		results := map[string]error{}
		for _, r := range responses {
			results[r.Topic] = admin.NewError(r.ErrorCode, r.ErrorMessage)
		}
		s.recordTopics(some, results)
		if last := some[len(some)-1].Name; !s.validateOnly && results[last] == nil {
			admin.AwaitTopic(ctx, s.Client, last)
		}
	}
	return nil
}

func (s *sender) recordTopics(list []spec.Topic, results map[string]error) {
	for _, t := range list {
		err := admin.ResultOf(results, t.Name)
		if errors.Is(err, kerr.PolicyViolation) {
			s.againstRules = append(s.againstRules, t.Name)
		}
		subject := "topic " + t.Name
		if err != nil && s.file != nil {
			subject += plan.LetterTopicHint(s.file, t.Name)
		}
		s.record(t.At, during(subject, err))
	}
}

func (s *sender) growTopics(ctx context.Context) error {
	for _, some := range batches(s.plan.GrownTopics, topicRecords) {
		var counts []kmsg.CreatePartitionsRequestTopic
		for _, t := range some {
			counts = append(counts, kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: int32(t.Partitions)})
		}
		results, err := topic.GrowAll(ctx, s.Client, counts, topic.How{ValidateOnly: s.validateOnly})
		if err != nil {
			return during("add partitions", err)
		}
		s.recordTopics(some, results)
	}
	return nil
}

func (s *sender) editSettings(ctx context.Context) error {
	for _, some := range batches(s.plan.TopicEdits, editRecords) {
		var edits []config.Edit
		for _, e := range some {
			edits = append(edits, e.Edit)
		}
		responses, err := config.AlterAll(ctx, s.Client, edits, s.validateOnly)
		if err != nil {
			return during("change settings", err)
		}
		results := map[string]error{}
		for _, r := range responses {
			results[r.ResourceName] = admin.NewError(r.ErrorCode, r.ErrorMessage)
		}
		for _, e := range some {
			s.record(e.At, during("the settings of "+e.Name, admin.ResultOf(results, e.Name)))
		}
	}
	return nil
}

// prepareQueues precedes the creation of topics, because producers and workers may already wait for them.
func (s *sender) prepareQueues(ctx context.Context) error {
	for _, q := range s.plan.Queues {
		if len(q.NewTopics) == 0 || s.validateOnly {
			continue
		}
		c := creationOf(q)
		if !q.IsNew { // its workers must not get a dead-letter topic that does not exist yet
			maps.DeleteFunc(c.Set, func(key, _ string) bool { return key != offsetResetKey })
			c.Remove = nil
		}
		if q.FinalReset == "" {
			s.changeQueue(ctx, q, c)
			continue
		}
		// The existing topics get their offsets first, or a repeated run would deliver their old records.
		if len(c.Topics) > 0 && s.changeQueue(ctx, q, c) == nil {
			continue
		}
		c.Topics = nil
		c.Set[offsetResetKey] = share.StartOfNewTopics
		s.changeQueue(ctx, q, c)
	}
	return ctx.Err()
}

func (s *sender) startQueues(ctx context.Context) error {
	for _, q := range s.plan.Queues {
		c := creationOf(q)
		c.DryRun = s.validateOnly
		if len(q.NewTopics) > 0 && !s.validateOnly { // prepareQueues has started the other topics
			s.startNewTopics(ctx, q)
		} else {
			s.changeQueue(ctx, q, c)
		}
	}
	return ctx.Err()
}

func (s *sender) startNewTopics(ctx context.Context, q plan.QueueChange) {
	c := creationOf(q)
	c.Topics = q.NewTopics
	c.FutureTopics = nil
	c.From = admin.Position{Earliest: true}
	if q.FinalReset != "" {
		c.Set[offsetResetKey] = share.StartOfNewTopics
	}
	out := s.changeQueue(ctx, q, c)
	if out == nil || q.FinalReset == "" {
		return
	}
	if len(out.Started) == 0 { // brokers set no offsets while workers run
		s.plan.Warnings = append(s.plan.Warnings, q.At.Sprintf("%s", plan.AwaitsWorkers(q.Name, q.NewTopics)))
		return
	}
	s.changeQueue(ctx, q, &share.Creation{Set: map[string]string{offsetResetKey: q.FinalReset}})
}

func creationOf(q plan.QueueChange) *share.Creation {
	return &share.Creation{
		Topics: slices.Concat(q.ExistingTopics, q.StartedTopics), FutureTopics: q.NewTopics, Set: maps.Clone(q.Set), Remove: q.Remove,
		From: admin.Position{Earliest: q.From == "earliest"}, IsFromDefault: q.From == "",
	}
}

// changeQueue returns nil after an error.
func (s *sender) changeQueue(ctx context.Context, q plan.QueueChange, c *share.Creation) *share.Created {
	c.IsPlanned = true
	c.KeepsGroup = !q.IsNew
	out, err := share.Named(c.Run)(ctx, s.Client, q.Name)
	if noStart, is := errors.AsType[*share.NoStartError](err); is {
		err = fmt.Errorf(`there are records in %s already: give the queue %s "from: earliest" to get them, or "from: latest" to skip them`,
			human.Some(noStart.Topics), human.Text(q.Name))
	}
	s.record(q.At, err)
	if c.LateStart != nil && s.DryRun {
		s.plan.Warnings = append(s.plan.Warnings, q.At.Sprintf("queue %s: %v", human.Text(q.Name), c.LateStart))
	} else if c.LateStart != nil && !s.validateOnly {
		s.lateStarts.Add(q.At, "queue %s: %v", human.Text(q.Name), c.LateStart)
	}
	if err != nil {
		return nil
	}
	return out
}

func (s *sender) setQuotas(ctx context.Context) error {
	for _, q := range s.plan.Quotas {
		err := during("set a quota", quota.Alter(ctx, s.Client, q.Entity, q.Set, nil, s.validateOnly))
		if _, isResponse := errors.AsType[*kerr.Error](err); err != nil && !isResponse {
			return err
		}
		s.record(q.At, err)
	}
	return nil
}

func (s *sender) addACLs(ctx context.Context) error {
	return during("add ACLs", acl.AddAll(ctx, s.Client, s.plan.NewACLs))
}

func (s *sender) removeUsers(ctx context.Context) error {
	for some := range slices.Chunk(s.plan.RemovedUsers, usersPerRequest) {
		if _, err := user.Delete(ctx, s.Client, some, false); err != nil {
			return during("remove users", err)
		}
	}
	return nil
}

func (s *sender) removeQuotas(ctx context.Context) error {
	for _, q := range s.plan.RemovedQuotas {
		if err := quota.Alter(ctx, s.Client, q.Entity, nil, []string{q.Key}, false); err != nil {
			return during("remove the quota "+transfer.QuotaName(q), err)
		}
	}
	return nil
}

func (s *sender) removeACLs(ctx context.Context) error {
	return during("remove ACLs", acl.RemoveAll(ctx, s.Client, s.plan.RemovedACLs))
}
