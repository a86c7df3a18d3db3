package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/tools/human"
)

// maxReferrers limits the versions that an error names.
const maxReferrers = 10

// Deletion is the result of delete. Its JSON names must not change, because scripts use them.
type Deletion struct {
	Subject   string `json:"subject"`
	Versions  []int  `json:"versions"`
	Permanent bool   `json:"permanent"`
	DryRun    bool   `json:"dryRun,omitempty"`

	Only int `json:"-"` // a version or Latest; 0 for the whole subject
}

// VersionsText returns a text such as "versions 1, 2".
func (d *Deletion) VersionsText() string {
	if len(d.Versions) == 1 {
		return fmt.Sprint("version ", d.Versions[0])
	}
	return "versions " + human.Join(d.Versions, ", ")
}

// Manner returns " permanently" or "".
func (d *Deletion) Manner() string {
	if d.Permanent {
		return " permanently"
	}
	return ""
}

// Run finds the versions, calls confirm, and deletes them.
func (d *Deletion) Run(ctx context.Context, r *Registry, confirm func() error) error {
	if err := d.plan(ctx, r); err != nil || d.DryRun {
		return err
	}
	if err := confirm(); err != nil {
		return err
	}
	err := d.send(ctx, r, sr.SoftDelete)
	if d.Permanent && (err == nil || Status(err) == http.StatusNotFound) { // the registry demands a soft deletion first
		if err = d.send(ctx, r, sr.HardDelete); isReferenced(err) {
			err = fmt.Errorf("the deletion of %s is only soft: %w", human.Text(d.Target()), err)
		}
	}
	if isReferenced(err) {
		return d.withReferrers(ctx, r, err)
	}
	return err
}

// Target returns a text such as "version 1 of orders-value".
func (d *Deletion) Target() string { return d.VersionsText() + " of " + d.Subject }

func isReferenced(err error) bool {
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	return ok && refusal.ErrorCode == sr.ErrReferenceExists.Code
}

// withReferrers adds the versions that prevent the deletion to the registry's refusal, which does not name them.
func (d *Deletion) withReferrers(ctx context.Context, r *Registry, refusal error) error {
	if d.Permanent {
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	var names []string
	for _, number := range d.Versions {
		referrers, _ := r.api.SchemaReferences(ctx, d.Subject, number) // the refusal is useful without them too
		for _, by := range referrers {
			if by.Subject != d.Subject || d.Only != 0 {
				names = append(names, fmt.Sprintf("version %d of %s", by.Version, human.Text(by.Subject)))
			}
		}
		if len(names) > maxReferrers {
			break
		}
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxReferrers {
		names = append(names[:maxReferrers], "and others")
	} else if len(names) == 0 {
		return refusal
	}
	return fmt.Errorf("%w First delete %s%s", refusal, strings.Join(names, ", "), d.Manner())
}

func (d *Deletion) plan(ctx context.Context, r *Registry) (err error) {
	if d.Permanent && d.Only != Latest {
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	if d.Versions, err = r.Numbers(ctx, d.Subject); err != nil || d.Only == 0 {
		return err
	}
	if d.Only == Latest && len(d.Versions) > 0 {
		d.Only = slices.Max(d.Versions)
	}
	if !slices.Contains(d.Versions, d.Only) {
		return fmt.Errorf("%s has no version %d, only %s", d.Subject, d.Only, d.VersionsText())
	}
	d.Versions = []int{d.Only}
	return nil
}

func (d *Deletion) send(ctx context.Context, r *Registry, how sr.DeleteHow) error {
	if d.Only != 0 {
		return r.explain(r.api.DeleteSchema(ctx, d.Subject, d.Only, how))
	}
	deleted, err := r.api.DeleteSubject(ctx, d.Subject, how)
	if err == nil {
		d.Versions = deleted
	}
	return r.explain(err)
}
