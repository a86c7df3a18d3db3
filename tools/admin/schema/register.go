package schema

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// allVersions makes the registry compare with the versions that the subject's level names.
const allVersions = -2

// Outcome is the result of register and check. Its JSON names must not change, because scripts use them.
type Outcome struct {
	Subject    string   `json:"subject"`
	Compatible bool     `json:"compatible"`
	Problems   []string `json:"problems,omitempty"`
	Existed    bool     `json:"existed"` // the subject already had this schema
	Version    int      `json:"version,omitempty"`
	ID         int      `json:"id,omitempty"`
	DryRun     bool     `json:"dryRun,omitempty"`
	Warning    string   `json:"-"`
}

// Offer checks a schema against a subject, and with `registers` adds it as the next version.
func (r *Registry) Offer(ctx context.Context, subject string, s sr.Schema, registers bool) (Outcome, error) {
	c := candidate{r, s, Outcome{Subject: subject}}
	err := c.run(ctx, registers)
	if err == nil && s.Type == sr.TypeProtobuf {
		c.Warning = c.mapWarning(ctx)
	}
	return c.Outcome, err
}

// mapRisk is what a map before a nested message causes. The registry cannot tell such records from those of other writers.
const mapRisk = "A record that is such a nested message can be read as another one if Python writes it without registering its " +
	"schema (auto.register.schemas=false, with normalize.schemas or use.latest.version): declare maps after nested messages"

// mapWarning looks at the file as it is written, because a registry stores all fields before the nested messages.
func (c *candidate) mapWarning(ctx context.Context) string {
	parsed, err := c.registry.Parse(ctx, versionOf(sr.SubjectSchema{Subject: c.Subject, Schema: c.schema}))
	if err != nil || parsed.Protobuf().MapFirst() == "" { // another registry may accept what gregor cannot parse
		return ""
	}
	return fmt.Sprintf("the message %s declares a map before a nested message. %s", parsed.Protobuf().MapFirst(), mapRisk)
}

// candidate is a schema that should become a version of a subject.
type candidate struct {
	registry *Registry
	schema   sr.Schema
	Outcome
}

func (c *candidate) run(ctx context.Context, writes bool) error {
	for i, ref := range c.schema.References {
		used, err := c.registry.Version(ctx, Version{Subject: c.Subject}.ReferencedSubject(ref), ref.Version)
		if err != nil {
			return fmt.Errorf("--reference %s: %w", ref.Name, err)
		}
		c.schema.References[i].Version = used.Version
	}
	err := c.lookUp(ctx)
	if c.Existed = err == nil; Status(err) != http.StatusNotFound {
		return err
	}
	if !writes {
		return c.check(ctx)
	}
	c.ID, err = c.registry.api.RegisterSchema(ctx, c.Subject, c.schema, -1, -1)
	if err = c.registry.explain(err); err == nil {
		c.Compatible = true
		_ = c.lookUp(ctx) // for the version, which another registry's follower may not know yet
	} else if Status(err) == http.StatusConflict && c.check(ctx) == nil && len(c.Problems) > 0 {
		return nil // the check has the reasons as a list
	}
	return err
}

func (c *candidate) lookUp(ctx context.Context) error {
	found, err := c.registry.api.LookupSchema(ctx, c.Subject, c.schema)
	if err == nil {
		c.Compatible, c.Version, c.ID = true, found.Version, found.ID
	}
	return c.registry.explain(err)
}

func (c *candidate) check(ctx context.Context) error {
	parsed, err := c.registry.Parse(ctx, versionOf(sr.SubjectSchema{Subject: c.Subject, Schema: c.schema}))
	if err == nil {
		err = parsed.Check()
	}
	if err != nil {
		return fmt.Errorf("the %v schema is invalid: %w", c.schema.Type, err)
	}
	if _, err := c.registry.Numbers(ctx, c.Subject); Status(err) == http.StatusNotFound {
		c.Compatible = true
		return nil
	}
	ctx = sr.WithParams(ctx, sr.Verbose)
	result, err := c.registry.api.CheckCompatibility(ctx, c.Subject, allVersions, c.schema)
	if refusal, ok := err.(*sr.ResponseError); ok && refusal.StatusCode == http.StatusNotFound { // not every registry has this route
		result, err = c.registry.api.CheckCompatibility(ctx, c.Subject, Latest, c.schema)
	}
	c.Compatible, c.Problems = result.Is, readable(result.Messages)
	return c.registry.explain(err)
}

// readable turns the messages of a registry into sentences, and drops the copy of the old schema.
func readable(messages []string) (lines []string) {
	difference := regexp.MustCompile(`(?s)^\{errorType:.\w+., description:.(.*?)(?: \(path '.*'\))?.(?:, additionalInfo:'(.*)')?\}$`)
	version := regexp.MustCompile(`^\{oldSchemaVersion: (\d+)\}$`)
	for _, message := range messages {
		if m := difference.FindStringSubmatch(message); m != nil {
			lines = append(lines, strings.TrimSuffix(m[1]+"; "+m[2], "; "))
		} else if !strings.HasPrefix(message, "{oldSchema:") && !strings.HasPrefix(message, "{validateFields:") {
			lines = append(lines, version.ReplaceAllString(message, "the old schema is version $1"))
		}
	}
	return lines
}
