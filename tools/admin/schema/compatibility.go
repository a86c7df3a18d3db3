package schema

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/tools/human"
)

// Compatibility is the level of a subject, or the default level. Its JSON names must not change, because scripts use them.
type Compatibility struct {
	Subject string `json:"subject"` // "" for the default
	Level   string `json:"level"`
	// Previous is the level before a change.
	Previous string `json:"previous,omitempty"`
	DryRun   bool   `json:"dryRun,omitempty"`
}

// ParseLevel reads a compatibility level in any case.
func ParseLevel(text string) (level sr.CompatibilityLevel, _ error) {
	if level.UnmarshalText([]byte(strings.ToUpper(text))) != nil {
		return 0, human.Usage("level %q: write NONE, BACKWARD, FORWARD or FULL, or one of the last three with _TRANSITIVE", text)
	}
	return level, nil
}

// Compatibility returns the level that applies to a subject. The subject "" means the default.
func (r *Registry) Compatibility(ctx context.Context, subject string) (Compatibility, error) {
	result := r.api.Compatibility(sr.WithParams(ctx, sr.DefaultToGlobal), subject)[0]
	err := r.explain(result.Err)
	if subject != "" && Status(err) == http.StatusNotFound { // not every registry knows that parameter
		inherited, err := r.Compatibility(ctx, "")
		inherited.Subject = subject
		return inherited, err
	}
	if err != nil {
		return Compatibility{}, err
	}
	return Compatibility{Subject: subject, Level: result.Level.String()}, nil
}

// SetCompatibility changes the level of a subject, or the default level. It calls confirm first, except in a dry run.
func (r *Registry) SetCompatibility(ctx context.Context, subject string, level sr.CompatibilityLevel, dryRun bool,
	confirm func(Compatibility) error) (Compatibility, error) {
	old, err := r.Compatibility(ctx, subject)
	change := Compatibility{Subject: subject, Level: level.String(), Previous: old.Level, DryRun: dryRun}
	if err != nil || dryRun {
		return change, err
	}
	if err := confirm(change); err != nil {
		return change, err
	}
	// Also an unchanged level is written: it may so far be only in the configuration file of the server.
	return change, r.explain(r.api.SetCompatibility(ctx, sr.SetCompatibility{Level: level}, subject)[0].Err)
}

// Scope names the subject or the default for a person.
func (c Compatibility) Scope() string {
	if c.Subject == "" {
		return "default level"
	}
	return "level of " + human.Text(c.Subject)
}
