package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/human"
)

// Copier registers the schemas of a topic for its copy. A subject that is named after the topic gets the copy's name, and all its
// versions in their order. Other subjects keep their names. Each step looks for its result first, so a copy can be repeated.
type Copier struct {
	Source, Target *Registry // nil if the cluster has none
	From, To       string    // the topics
	DryRun         bool

	source, target *lister
	subjects       map[string]*copiedSubject // by their names in the source
	ids            idCache
	holdsNumbers   [2]bool // by part; see Rewriter.Survey
}

// copiedSubject is a subject of the source, and its state in the target.
type copiedSubject struct {
	versions []*subjects.Version
	name     string // in the target
	isOwn    bool   // it is named after the topic
	copies   map[int32]registered
	// foreign counts the versions in the target that are not known to be copies.
	foreign int
}

// registered is a version in the target. Its ID is 0 if a dry run has not registered it.
type registered struct {
	ID      int32  `json:"id"`
	Version int32  `json:"version"`
	GUID    string `json:"guid"`
}

// Start copies the subjects that are named after the topic. It must be called first.
func (c *Copier) Start(ctx context.Context) error {
	c.subjects, c.ids = map[string]*copiedSubject{}, newIDCache()
	if c.Source == nil {
		return nil
	}
	if c.Target != nil {
		c.target = &lister{api: c.Target.api}
	}
	names, err := c.TopicSubjects(ctx)
	for _, name := range names {
		if err == nil {
			_, err = c.subject(ctx, name)
		}
	}
	return err
}

// TopicSubjects returns the sorted subjects of the source that are named after the topic. It needs no target, and no call of Start.
func (c *Copier) TopicSubjects(ctx context.Context) (own []string, _ error) {
	c.source = &lister{api: c.Source.api}
	names, err := pages(ctx, c.source, "/subjects", itself[string], sr.SubjectPrefix(c.From+"-"))
	if err != nil {
		return nil, c.Source.explain(err)
	}
	for _, name := range slices.Sorted(slices.Values(names)) {
		if suffix, hasPrefix := strings.CutPrefix(name, c.From+"-"); !hasPrefix || strings.Contains(suffix, "-") {
			continue
		}
		versions, err := c.versionsOf(ctx, name)
		if err != nil {
			return nil, err
		}
		if c.isNamedAfterTopic(ctx, name, versions) {
			own = append(own, name)
		}
	}
	return own, nil
}

// Subjects returns the sorted names that the copied subjects have in the target.
func (c *Copier) Subjects() []string {
	names := []string{}
	for _, s := range c.subjects {
		names = append(names, s.name)
	}
	slices.Sort(names)
	return names
}

func (c *Copier) versionsOf(ctx context.Context, subject string) ([]*subjects.Version, error) {
	versions, err := c.source.versionsOf(ctx, subject)
	slices.SortFunc(versions, func(a, b *subjects.Version) int { return cmp.Compare(a.Number, b.Number) })
	return versions, c.Source.explain(err)
}

// isNamedAfterTopic recognizes the names of TopicNameStrategy and TopicRecordNameStrategy.
func (c *Copier) isNamedAfterTopic(ctx context.Context, subject string, versions []*subjects.Version) bool {
	suffix, hasPrefix := strings.CutPrefix(subject, c.From+"-")
	if !hasPrefix || len(versions) == 0 {
		return false
	}
	if suffix == Key.String() || suffix == Value.String() {
		return true
	}
	v := versions[len(versions)-1]
	if v.Format == schemas.Protobuf { // each message of the file can name a subject
		return strings.Contains(v.Text, "message "+suffix[strings.LastIndexByte(suffix, '.')+1:]+" ")
	}
	parsed, err := c.Source.Parse(ctx, plainVersion(v))
	return err == nil && parsed.RecordName(schemas.Payload{}) == suffix
}

func plainVersion(v *subjects.Version) Version {
	plain := Version{Subject: v.Subject, Version: int(v.Number), ID: int(v.ID), Type: cmp.Or(v.Format, schemas.Avro), Schema: v.Text}
	for _, ref := range v.References {
		plain.References = append(plain.References, sr.SchemaReference{Name: ref.Name, Subject: ref.Subject, Version: int(ref.Version)})
	}
	return plain
}

// subject copies all versions of a subject, unless the target shares it with other topics: an old version would become their latest.
func (c *Copier) subject(ctx context.Context, name string) (*copiedSubject, error) {
	if s := c.subjects[name]; s != nil {
		return s, nil
	}
	if c.Target == nil {
		return nil, fmt.Errorf("the topic has the schemas of %s, but the target has no schema registry: name one with --target-registry, "+
			"or add --no-schemas to copy the bytes unchanged", human.Text(name))
	}
	versions, err := c.versionsOf(ctx, name)
	if err != nil {
		return nil, err
	}
	s := &copiedSubject{versions: versions, name: name, isOwn: c.isNamedAfterTopic(ctx, name, versions), copies: map[int32]registered{}}
	if s.isOwn {
		s.name = c.To + name[len(c.From):]
	}
	var existing []int32
	if err := unlessMissing(c.target.get(ctx, subjectPath(s.name)+"/versions", &existing, sr.ShowDeleted)); err != nil {
		return nil, c.Target.explain(err)
	}
	s.foreign, c.subjects[name] = len(existing), s
	if !s.isOwn && s.foreign > 0 {
		return s, nil
	}
	return s, c.copyWhole(ctx, s)
}

func subjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) }

// copyWhole includes the soft-deleted versions, because records can have their ids.
func (c *Copier) copyWhole(ctx context.Context, s *copiedSubject) error {
	live := map[int32]bool{}
	for _, v := range s.versions {
		copied, err := c.version(ctx, s, v.Number)
		if err != nil {
			return err
		}
		live[copied.Version] = live[copied.Version] || !v.Deleted
	}
	if c.DryRun || s.foreign > 0 {
		return nil
	}
	for number, isLive := range live {
		if !isLive && s.isOwn { // other subjects may be referenced, which forbids the deletion
			if err := unlessMissing(c.Target.api.DeleteSchema(ctx, s.name, int(number), sr.SoftDelete)); err != nil {
				return c.Target.explain(err)
			}
		}
	}
	return c.copyLevel(ctx, s)
}

// copyLevel gives a subject the compatibility level that is set for the source's subject itself.
func (c *Copier) copyLevel(ctx context.Context, s *copiedSubject) error {
	if len(s.versions) == 0 {
		return nil
	}
	wanted, has := c.Source.api.Compatibility(ctx, s.versions[0].Subject)[0], c.Target.api.Compatibility(ctx, s.name)[0]
	if wanted.Err != nil || wanted.Level == 0 || has.Err == nil && has.Level == wanted.Level {
		return c.Source.explain(unlessMissing(wanted.Err))
	}
	return c.Target.explain(c.Target.api.SetCompatibility(ctx, sr.SetCompatibility{Level: wanted.Level}, s.name)[0].Err)
}

// version copies one version, after its references.
func (c *Copier) version(ctx context.Context, s *copiedSubject, number int32) (registered, error) {
	if copied, isCopied := s.copies[number]; isCopied {
		return copied, nil
	}
	i := slices.IndexFunc(s.versions, func(v *subjects.Version) bool { return v.Number == number })
	if i < 0 {
		return registered{}, fmt.Errorf("the source's registry no longer has version %d of %s: repeat the command", number, human.Text(s.name))
	}
	v := s.versions[i]
	schema := v.Schema
	schema.References = slices.Clone(v.References)
	for i, ref := range schema.References {
		used, err := c.subject(ctx, Version{Subject: v.Subject}.ReferencedSubject(sr.SchemaReference{Subject: ref.Subject}))
		if err != nil {
			return registered{}, err
		}
		copied, err := c.version(ctx, used, ref.Version)
		if err != nil || copied.ID == 0 {
			return registered{}, err
		}
		if schema.References[i].Version = copied.Version; used.isOwn {
			schema.References[i].Subject = used.name
		}
	}
	if copied, isCopied := s.copies[number]; isCopied { // a referenced subject has used this version too
		return copied, nil
	}
	copied, err := c.register(ctx, s, schema)
	if err != nil {
		return copied, fmt.Errorf("version %d of %s cannot be registered as %s: %w", number, human.Text(v.Subject), human.Text(s.name), err)
	}
	s.copies[number] = copied
	return copied, nil
}

func (c *Copier) register(ctx context.Context, s *copiedSubject, schema subjects.Schema) (found registered, _ error) {
	lookUp := func() error {
		return c.Target.api.Do(sr.WithParams(ctx, sr.ShowDeleted), http.MethodPost, subjectPath(s.name), schema, &found)
	}
	add := func() error {
		return c.Target.api.Do(ctx, http.MethodPost, subjectPath(s.name)+"/versions", schema, &found)
	}
	err := lookUp()
	if err == nil && !s.hasCopy(found.Version) {
		s.foreign--
	}
	if httpStatus(err) != http.StatusNotFound {
		return found, c.Target.explain(err)
	}
	if c.DryRun {
		return registered{}, nil
	}
	if err = add(); httpStatus(err) == http.StatusConflict && s.foreign == 0 {
		err = c.withoutChecks(ctx, s.name, add) // the source has accepted these versions, under an earlier level
	}
	if err == nil {
		err = lookUp()
	}
	return found, c.Target.explain(err)
}

func (s *copiedSubject) hasCopy(number int32) bool {
	for _, copied := range s.copies {
		if copied.Version == number {
			return true
		}
	}
	return false
}

// withoutChecks calls f while a subject of the target has the compatibility level NONE.
func (c *Copier) withoutChecks(ctx context.Context, subject string, f func() error) error {
	api := c.Target.api
	before := api.Compatibility(ctx, subject)[0]
	if err := unlessMissing(before.Err); err != nil {
		return err
	}
	if err := api.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Err; err != nil {
		return err
	}
	err, uninterrupted := f(), context.WithoutCancel(ctx)
	if before.Err != nil || before.Level == 0 {
		return errors.Join(err, api.ResetCompatibility(uninterrupted, subject)[0].Err)
	}
	return errors.Join(err, api.SetCompatibility(uninterrupted, sr.SetCompatibility{Level: before.Level}, subject)[0].Err)
}
