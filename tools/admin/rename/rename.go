// Package rename gives a topic another name. The controller checks the rights and the topic, and renames it in one step.
// This package checks what only a client can see: who uses the topic, and what else belongs to its name.
package rename

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// ResultRenamed is the Result of a rename that is done.
const ResultRenamed = "renamed"

// Options describe a rename.
type Options struct {
	Old, New string
	ID       string // the id that the topic must have, or ""
	Execute  bool
	// ConfirmedAccess is the new name, if more clients may read it than the old one.
	ConfirmedAccess string
	// OpenRegistry returns the cluster's schema registry, which Run closes.
	OpenRegistry func(context.Context) (*schema.Registry, error)
	// Notice gets a line about a wait.
	Notice func(line string)
}

// Result is a rename or its plan. Its JSON names must not change, because scripts use them.
type Result struct {
	Topic  string `json:"topic"`
	As     string `json:"as"`
	ID     string `json:"id"`
	Result string `json:"result"` // renamed or would be renamed
	// Notes describe what belongs to the old name.
	Notes []string `json:"notes"`
}

type job struct {
	Options
	cl     *kgo.Client
	result Result
}

// Run plans or executes a rename. It succeeds if the rename is done already.
func Run(ctx context.Context, cl *kgo.Client, o Options) (*Result, error) {
	j := &job{o, cl, Result{Topic: o.Old, As: o.New, Result: human.Result(!o.Execute, ResultRenamed), Notes: []string{}}}
	found, err := admin.FindTopics(ctx, cl, o.Old)
	if err != nil {
		return nil, err
	}
	t := found[o.Old]
	j.result.ID = ids.TopicID(t.TopicID).String()
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == 0 && o.ID != "" && o.ID != j.result.ID {
		return j.confirmDone(ctx)
	}
	if err := admin.TopicError(t); err != nil {
		return nil, err
	}
	if err := j.check(ctx, t); err != nil {
		return nil, err
	}
	if !o.Execute {
		return &j.result, nil
	}
	if err := j.send(ctx, t, topic.How{}); err != nil {
		return nil, err
	}
	admin.AwaitTopic(ctx, cl, o.New)
	return &j.result, nil
}

// confirmDone handles an old name that the topic does not have.
func (j *job) confirmDone(ctx context.Context) (*Result, error) {
	for _, t := range topic.ListRenamed(ctx, j.cl) {
		if t.Former == j.Old && t.Name == j.New && (j.ID == "" || j.ID == t.ID.String()) {
			j.result.ID, j.result.Result = t.ID.String(), ResultRenamed
			return &j.result, nil
		}
	}
	if j.ID != "" {
		return nil, fmt.Errorf("no topic %s has the id %s: 'gregor topic describe' shows the id", j.Old, j.ID)
	}
	return nil, fmt.Errorf("topic %s does not exist: if it is deleted, run 'gregor topic undelete %[1]s --as %s'", j.Old, j.New)
}

// check asks the controller first, because the check of the traffic may wait.
func (j *job) check(ctx context.Context, t kmsg.MetadataResponseTopic) error {
	if err := j.send(ctx, t, topic.How{ValidateOnly: true}); err != nil {
		return err
	}
	j.describeLeftovers(ctx)
	checks := []func(context.Context) error{j.checkReaders, j.checkGroups, j.checkTraffic}
	if j.Execute {
		checks = append(checks, j.checkGroups) // a member may have joined during the wait
	}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return fmt.Errorf("%w\nNothing was changed", err)
		}
	}
	return nil
}

func (j *job) send(ctx context.Context, t kmsg.MetadataResponseTopic, how topic.How) error {
	err := topic.Rename(ctx, j.cl, t, j.New, how)
	code, isAnswer := errors.AsType[*kerr.Error](err)
	switch {
	case err == nil, errors.Is(err, topic.ErrNoRename):
		return err
	case code == kerr.ClusterAuthorizationFailed, code == kerr.TopicAuthorizationFailed:
		return fmt.Errorf("a rename needs ALTER on the cluster, DELETE on %s and CREATE on %s: grant them, or use 'gregor topic copy'", j.Old, j.New)
	case how.ValidateOnly || isAnswer && !code.Retriable:
		return fmt.Errorf("%s cannot be renamed to %s: %w", j.Old, j.New, err)
	}
	return fmt.Errorf("the controller has not confirmed the rename, so %s has one of the two names; repeat the command: %w", j.Old, err)
}

func (j *job) note(format string, args ...any) {
	j.result.Notes = append(j.result.Notes, human.Text(fmt.Sprintf(format, args...)))
}
