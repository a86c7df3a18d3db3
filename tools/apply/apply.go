// Package apply makes a cluster follow a file of topics, queues, users, ACLs and quotas. It is an ordinary client, and
// stores no state. Package spec parses the file, package plan decides, and this package is their shell.
//
//	files          reads files, folders and passwords
//	state          reads the cluster
//	consequences   adds what the changes would delete or reorder
//	passwords      compares and sets passwords
//	requests       validates and sends the changes
package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

// Run is one application of a file to a cluster.
type Run struct {
	plan.Options
	Client *kgo.Client
	// Dialer is that of Client. It tries the declared passwords if the cluster does not reveal its credentials.
	Dialer *conn.Dialer
	// DryRun lets Plan succeed for a user who may only describe the cluster.
	DryRun bool
}

// Plan returns the changes, after the cluster has validated them. It changes nothing.
func (r *Run) Plan(ctx context.Context, f *spec.File) (*plan.Plan, error) {
	state, f, err := r.readState(ctx, f)
	if err != nil {
		return nil, err
	}
	p, err := r.planWithinRules(ctx, f, state)
	if err != nil {
		return nil, err
	}
	s := &sender{Run: r, plan: p, file: f, validateOnly: true}
	for _, step := range s.validatedSteps() {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if s.wasDenied {
		p.Warnings = append(p.Warnings, "the cluster has not validated all changes, because this user may not make them")
	}
	r.addConsequences(ctx, p, state)
	return p, errors.Join(s.problems.Err(), r.checkClusterRights(ctx, p))
}

// planWithinRules plans again as long as the topic rules reject settings that the file only implies.
func (r *Run) planWithinRules(ctx context.Context, f *spec.File, state *plan.State) (*plan.Plan, error) {
	state.RejectedLetterTopics = map[string]int{}
	for {
		p, err := plan.Make(f, state, r.Options)
		if err != nil {
			return nil, err
		}
		isFixed := func(t spec.Topic) bool { return !slices.Contains(p.NegotiableTopics, t.Name) }
		negotiable := slices.DeleteFunc(slices.Clone(p.NewTopics), isFixed)
		s := &sender{Run: r, plan: &plan.Plan{NewTopics: negotiable}, validateOnly: true}
		if err := s.createTopics(ctx); err != nil || len(s.againstRules) == 0 {
			return p, err
		}
		for _, name := range s.againstRules {
			state.RejectedLetterTopics[name]++
		}
	}
}

// checkClusterRights covers the steps that are not validated.
func (r *Run) checkClusterRights(ctx context.Context, p *plan.Plan) error {
	var needed int32
	if len(p.Passwords)+len(p.RemovedCredentials)+len(p.RemovedUsers)+len(p.NewACLs)+len(p.RemovedACLs) > 0 {
		needed |= 1 << kmsg.ACLOperationAlter
	}
	if len(p.RemovedQuotas) > 0 {
		needed |= 1 << kmsg.ACLOperationAlterConfigs
	}
	if r.DryRun || needed == 0 {
		return nil
	}
	allowed, err := admin.ClusterOperations(ctx, r.Client)
	if err == nil && allowed&needed != needed {
		err = kerr.ClusterAuthorizationFailed
	}
	return during("change users, ACLs or quotas", err)
}

// Execute makes the changes. It stops after a step that fails, so it revokes nothing unless all grants have succeeded.
// It can append to the warnings of the plan.
func (r *Run) Execute(ctx context.Context, p *plan.Plan) error {
	s := &sender{Run: r, plan: p}
	// Users are removed before their ACLs, because a repeated run may take a user without ACLs for a super user.
	// The caller's password is last, because new connections fail from then on.
	steps := slices.Concat(s.validatedSteps(), []step{
		s.addACLs, s.setOtherPasswords, s.removeCredentials, s.removeUsers, s.removeQuotas, s.removeACLs, s.setOwnPassword,
	})
	for _, step := range steps {
		err := step(ctx)
		if err = errors.Join(s.problems.Err(), err); err != nil {
			return fmt.Errorf("%w\nthe plan is not complete: fix the cause, and run the command again", errors.Join(s.lateStarts.Err(), err))
		}
	}
	if err := s.lateStarts.Err(); err != nil {
		return fmt.Errorf("%w\nall changes are made, so the next run does not report this again", err)
	}
	return nil
}
