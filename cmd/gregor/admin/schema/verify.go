package schema

import (
	"context"

	"github.com/twmb/franz-go/pkg/sr"
)

// Unreadable is a version whose schema gregor cannot parse. Its JSON names must not change, because scripts use them.
type Unreadable struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	Problem string `json:"problem"`
}

// Verify parses each version in the registry. That includes the soft-deleted ones, because records can still have their ids.
func (r *Registry) Verify(ctx context.Context) (versions int, unreadable []Unreadable, _ error) {
	ctx = sr.WithParams(ctx, sr.ShowDeleted)
	subjects, err := r.Subjects(ctx)
	if err != nil {
		return 0, nil, err
	}
	for _, subject := range subjects {
		numbers, err := r.Numbers(ctx, subject)
		if IsUnavailable(err) { // otherwise the subject was deleted meanwhile
			return versions, unreadable, err
		}
		for _, number := range numbers {
			v, err := r.Version(ctx, subject, number)
			if err == nil {
				err = r.compile(ctx, v)
			}
			if IsUnavailable(err) {
				return versions, unreadable, err
			}
			versions++
			if err != nil {
				unreadable = append(unreadable, Unreadable{subject, number, v.ID, err.Error()})
			}
		}
	}
	return versions, unreadable, nil
}

// compile returns why the records of a version cannot be validated, or nil.
func (r *Registry) compile(ctx context.Context, v Version) error {
	parsed, err := r.Parse(ctx, v)
	if err != nil || parsed.Protobuf() == nil {
		return err
	}
	return parsed.Protobuf().Compile()
}
