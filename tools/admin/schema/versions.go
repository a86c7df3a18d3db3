package schema

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/jsontree"
	"github.com/gregorbroker/gregor/tools/human"
)

// List returns the versions of the first subject in `only`, or if there is none the newest version of each subject.
func (r *Registry) List(ctx context.Context, only []string) ([]Version, error) {
	if len(only) == 0 {
		subjects, err := r.Subjects(ctx)
		if err != nil {
			return nil, err
		}
		return r.Newest(ctx, subjects)
	}
	numbers, err := r.Numbers(ctx, only[0])
	if err != nil {
		return nil, err
	}
	return summaries(ctx, numbers, func(ctx context.Context, number int) (Version, error) { return r.Version(ctx, only[0], number) })
}

// ParseID reads the number or the GUID of a schema.
func ParseID(text string) (schemas.ID, error) {
	if guid, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(guid) == 16 {
		return schemas.ID{GUID: [16]byte(guid), IsGUID: true}, nil
	}
	number, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return schemas.ID{}, human.Usage("id %q: write a number or a GUID", text)
	}
	return schemas.ID{Number: int32(number)}, nil
}

// Latest stands for the highest version of a subject.
const Latest = -1

// Version is a registered schema. Its JSON names must not change, because scripts use them.
type Version struct {
	Subject    string               `json:"subject"`
	Version    int                  `json:"version"`
	ID         int                  `json:"id"`
	Type       schemas.Format       `json:"type"`
	Schema     string               `json:"schema,omitempty"`
	References []sr.SchemaReference `json:"references,omitempty"`
}

func versionOf(s sr.SubjectSchema) Version {
	return Version{s.Subject, s.Version, s.ID, schemas.Format(s.Type.String()), s.Schema.Schema, s.References}
}

// ParseVersion reads a number or "latest", which "" also means.
func ParseVersion(text string) (int, error) {
	if text == "" || text == "latest" {
		return Latest, nil
	}
	number, err := strconv.ParseUint(text, 10, 31)
	if err != nil || number == 0 {
		return 0, human.Usage("version %q: write a number of 1 or more, or latest", text)
	}
	return int(number), nil
}

// Indented returns the schema with one field per line, and a final line end.
func (v Version) Indented() string {
	var out bytes.Buffer
	tree, err := jsontree.Parse([]byte(v.Schema))
	if err != nil || indentation(tree, 0) > 8*schemas.MaxSchemaBytes || json.Indent(&out, []byte(v.Schema), "", "  ") != nil {
		out.WriteString(v.Schema)
	}
	return strings.TrimSpace(out.String()) + "\n"
}

// indentation estimates the spaces for v, which deep nesting makes far more than its text.
func indentation(v *jsontree.Value, depth int) int {
	spaces := 2 * depth
	for _, item := range v.Items {
		spaces += indentation(item, depth+1)
	}
	return spaces
}

// Subjects returns the sorted names of the subjects.
func (r *Registry) Subjects(ctx context.Context) ([]string, error) {
	names, err := r.api.Subjects(ctx)
	slices.Sort(names)
	return names, r.explain(err)
}

// Numbers returns the sorted numbers of a subject's versions.
func (r *Registry) Numbers(ctx context.Context, subject string) ([]int, error) {
	numbers, err := r.api.SubjectVersions(ctx, subject)
	slices.Sort(numbers)
	return numbers, r.explain(err)
}

// Version returns one version of a subject.
func (r *Registry) Version(ctx context.Context, subject string, number int) (Version, error) {
	s, err := r.api.SchemaByVersion(ctx, subject, number)
	return versionOf(s), r.explain(err)
}

// Newest returns the latest version of each subject, without its text.
func (r *Registry) Newest(ctx context.Context, subjects []string) ([]Version, error) {
	return summaries(ctx, subjects, func(ctx context.Context, subject string) (Version, error) { return r.Version(ctx, subject, Latest) })
}

// summaries leaves out the versions that were deleted meanwhile. After an error it returns those that it has.
func summaries[T any](ctx context.Context, keys []T, get func(context.Context, T) (Version, error)) ([]Version, error) {
	list := make([]Version, len(keys))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	for i, key := range keys {
		group.Go(func() error {
			v, err := get(ctx, key)
			v.Schema = ""
			if list[i] = v; Status(err) == http.StatusNotFound {
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(list, func(v Version) bool { return v.Subject == "" }), err
}

// ByID returns the schema with an id. The registry prefers the context of subject, which may be "".
// The subject and the version of the result are empty if the registry does not name one.
func (r *Registry) ByID(ctx context.Context, id schemas.ID, subject string) (Version, error) {
	s, path := sr.SubjectSchema{ID: int(id.Number)}, "/schemas/ids/"
	if id.IsGUID {
		path, subject = "/schemas/guids/", ""
	}
	err := r.explain(r.api.Do(sr.WithParams(ctx, sr.Subject(subject)), http.MethodGet, path+id.String(), nil, &s))
	if status := Status(err); subject != "" && (status == http.StatusNotFound || status == http.StatusForbidden) {
		return r.ByID(ctx, id, "") // the subject need not be named after the topic
	}
	if err == nil && s.Subject == "" {
		var place sr.SubjectVersion
		place, err = r.locate(ctx, &s.ID, id, subject)
		if s.Subject, s.Version = place.Subject, place.Version; len(s.References) == 0 || !IsUnavailable(err) {
			err = nil // only references need the subject, for its context
		}
	}
	return versionOf(s), err
}

// locate returns a version with this id, preferably of subject. For a GUID it also sets number.
func (r *Registry) locate(ctx context.Context, number *int, id schemas.ID, subject string) (sr.SubjectVersion, error) {
	if id.IsGUID {
		found, err := r.api.SchemaIDsByGUID(ctx, id.String())
		if len(found) == 0 {
			return sr.SubjectVersion{}, r.explain(err)
		}
		*number, subject = found[0].ID, ":"+found[0].Context+":"
	}
	places, err := r.api.SchemaVersionsByID(sr.WithParams(ctx, sr.Subject(subject), sr.ShowDeleted), *number)
	if len(places) == 0 {
		return sr.SubjectVersion{}, r.explain(err)
	}
	return places[max(0, slices.IndexFunc(places, func(p sr.SubjectVersion) bool { return p.Subject == subject }))], nil
}

// Parse fetches the references of v, and parses it.
func (r *Registry) Parse(ctx context.Context, v Version) (*schemas.Schema, error) {
	parsed, _, err := r.parse(ctx, v)
	return parsed, err
}

// parse also returns the size of all texts.
func (r *Registry) parse(ctx context.Context, v Version) (_ *schemas.Schema, size int, _ error) {
	ctx = sr.WithParams(ctx, sr.ShowDeleted)
	var texts []schemas.Reference
	seen := map[sr.SchemaReference]bool{}
	var collect func(Version) error
	collect = func(user Version) error {
		if size += len(user.Schema); size > 4*schemas.MaxSchemaBytes || len(seen) > schemas.MaxReferences {
			return schemas.ErrTooLarge
		}
		for _, ref := range user.References {
			if ref.Subject = user.ReferencedSubject(ref); seen[ref] {
				continue
			}
			seen[ref] = true
			used, err := r.Version(ctx, ref.Subject, ref.Version)
			if err != nil {
				return fmt.Errorf("the reference %s: %w", ref.Name, err)
			}
			if err := collect(used); err != nil {
				return err
			}
			texts = append(texts, schemas.Reference{Name: ref.Name, Text: used.Schema})
		}
		return nil
	}
	if err := collect(v); err != nil {
		return nil, 0, err
	}
	parsed, err := schemas.Parse(v.Type, v.Schema, texts)
	return parsed, size, err
}

// ReferencedSubject returns the subject of one of v's references. Without a context of its own it is in that of v.
func (v Version) ReferencedSubject(ref sr.SchemaReference) string {
	if rest, ok := strings.CutPrefix(v.Subject, ":."); ok && !strings.HasPrefix(ref.Subject, ":.") {
		name, _, _ := strings.Cut(rest, ":")
		return ":." + name + ":" + ref.Subject
	}
	return ref.Subject
}
