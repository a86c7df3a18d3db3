package rename

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// describeLeftovers adds a note for each thing that belongs to a name, and for each kind that cannot be read.
func (j *job) describeLeftovers(ctx context.Context) {
	if err := j.describeACLs(ctx); err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		j.note("ACLs do not follow, and could not be listed: %v", err)
	}
	if err := j.describeSubjects(ctx); err != nil && !errors.Is(err, schema.ErrNoRegistry) {
		j.note("Schema subjects do not follow, and could not be listed: %v", err)
	}
	j.describeValidation(ctx)
	if err := j.describeDeadLetters(ctx); err != nil {
		j.note("The dead-letter settings of queues do not follow, and could not be listed: %v", err)
	}
}

func (j *job) describeACLs(ctx context.Context) error {
	var matching [2][]acl.Binding
	for i, name := range []string{j.Old, j.New} {
		filter := acl.AnyEntry()
		filter.ResourceType, filter.ResourceName, filter.ResourcePatternType = kmsg.ACLResourceTypeTopic, &name, kmsg.ACLResourcePatternTypeMatch
		var err error
		if matching[i], err = acl.Describe(ctx, j.cl, filter); err != nil {
			return err
		}
	}
	for _, b := range acl.Without(matching[0], matching[1]) {
		j.note("This ACL does not follow: %v", b)
	}
	for _, b := range acl.Without(matching[1], matching[0]) {
		j.note("This ACL begins to apply: %v", b)
	}
	return nil
}

func (j *job) describeSubjects(ctx context.Context) error {
	registry, err := j.OpenRegistry(ctx)
	if err != nil {
		return err
	}
	defer registry.Close()
	names, err := (&schema.Copier{Source: registry, From: j.Old}).TopicSubjects(ctx)
	for _, name := range names {
		j.note("The subject %s does not follow. Records stay readable, but producers will use %s.", name, j.New+name[len(j.Old):])
	}
	return err
}

func (j *job) describeValidation(ctx context.Context) {
	settings, _ := config.Get(ctx, j.cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: j.Old}, true) // only a hint is lost
	if strings.EqualFold(settings[prop.ConfluentKeySchemaValidation.Name()], "true") ||
		strings.EqualFold(settings[prop.ConfluentValueSchemaValidation.Name()], "true") {
		j.note("The topic validates schemas: subjects that are named after it must exist for %s before producers can write.", j.New)
	}
}

func (j *job) describeDeadLetters(ctx context.Context) error {
	groups, err := config.Names(ctx, j.cl, kmsg.ConfigResourceTypeGroupConfig)
	if err != nil {
		return err
	}
	key := prop.ErrorsDeadletterqueueTopicName.Name()
	answers, err := config.Ask(ctx, j.cl, kmsg.ConfigResourceTypeGroupConfig, slices.Sorted(slices.Values(groups)), key)
	for i := range answers {
		if config.Values(&answers[i])[key] == j.Old {
			j.note("The queue %s keeps %s=%s: set it to %s.",
				answers[i].ResourceName, key, j.Old, j.New)
		}
	}
	return err
}
