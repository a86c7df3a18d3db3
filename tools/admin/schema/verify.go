package schema

import (
	"context"
	"fmt"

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
// The warnings name the newest version of each subject whose nested Protobuf messages could be misread.
func (r *Registry) Verify(ctx context.Context) (versions int, unreadable []Unreadable, warnings []string, _ error) {
	ctx = sr.WithParams(ctx, sr.ShowDeleted)
	subjects, err := r.Subjects(ctx)
	if err != nil {
		return 0, nil, nil, err
	}
	for _, subject := range subjects {
		numbers, err := r.Numbers(ctx, subject)
		if IsUnavailable(err) { // otherwise the subject was deleted meanwhile
			return versions, unreadable, warnings, err
		}
		var warning string
		for _, number := range numbers {
			var mapFirst string
			v, err := r.Version(ctx, subject, number)
			if err == nil {
				mapFirst, err = r.compile(ctx, v)
			}
			if IsUnavailable(err) {
				return versions, unreadable, warnings, err
			}
			versions++
			if err != nil {
				unreadable = append(unreadable, Unreadable{subject, number, v.ID, err.Error()})
			} else if mapFirst != "" {
				warning = fmt.Sprintf("%s, version %d: the message %s has a map and nested messages, and the registry does not keep "+
					"their order. Check whether the writers' file has the map first. %s", subject, number, mapFirst, mapRisk)
			}
		}
		if warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return versions, unreadable, warnings, nil
}

// compile returns why the records of a version cannot be validated, or nil, and the MapFirst of a Protobuf schema.
func (r *Registry) compile(ctx context.Context, v Version) (mapFirst string, _ error) {
	parsed, err := r.Parse(ctx, v)
	if err != nil || parsed.Protobuf() == nil {
		return "", err
	}
	return parsed.Protobuf().MapFirst(), parsed.Protobuf().Compile()
}
