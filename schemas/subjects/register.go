package subjects

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
)

// Request is the body of a request that registers, looks up or checks a schema.
type Request struct {
	Schema
	ID      *int32 `json:"id"`      // nil or negative: the registry chooses
	Version int32  `json:"version"` // 0: any; Latest: the newest, or else the next one

	Subject   string `json:"-"`
	Normalize bool   `json:"-"`
	Parser    Parser `json:"-"`
	// SkipsMapEntries says that the client's Protobuf serializer never counts map entries in its message indexes.
	SkipsMapEntries bool `json:"-"`
}

// candidate is the schema of a request in the form in which it would be stored.
type candidate struct {
	Request
	state  *State
	config Config
	parsed *schemas.Schema // nil if the schema cannot be read, so that only its text can find a version
	// sentText is the text as the request has it.
	sentText string
	// otherIndexes is a version that was found with the same Protobuf schema, but with other message indexes.
	otherIndexes *Version
	// anyLayout is set if the schema equals all that have the same normalized text. A Protobuf descriptor has no layout of its own.
	anyLayout bool
}

// prepare parses the schema of a request. The filter selects the versions that it may reference.
// The candidate is never nil: also after an error, it can find a version that another registry has stored.
func (s *State) prepare(r Request, referenced Filter) (c *candidate, err error) {
	c = &candidate{Request: r, state: s, config: s.configFor(r.Subject), sentText: r.Text}
	c.RuleSet = c.RuleSet.Completed()
	switch {
	case strings.TrimSpace(c.Text) == "":
		return c, Errorf(BadSchema, "Empty schema")
	case len(c.References) > schemas.MaxReferences:
		return c, errManyReferences
	case c.Format == schemas.Avro:
		c.Format = ""
	}
	c.References = slices.Clone(c.References)
	for i, ref := range c.References {
		v := cmp.Or(s.find(Qualify(ref.Subject, c.Subject), ref.Version, Live), s.find(Qualify(ref.Subject, c.Subject), ref.Version, referenced))
		if v == nil {
			return c, errNoReference(ref)
		}
		c.References[i].Version = v.Number
	}
	if c.parsed, err = s.Parse(c.Parser, c.Subject, &c.Schema); err != nil {
		return c, err
	}
	c.Normalize = c.Normalize || c.config.Normalize != nil && *c.config.Normalize
	c.anyLayout = c.Normalize || c.IsDescriptor()
	if c.Normalize {
		c.References = sortedReferences(c.References)
	}
	switch {
	case c.Format == schemas.Protobuf:
		c.Text = c.parsed.Protobuf().Stored(c.Normalize, r.skipsMapEntries(c.parsed))
	case c.Normalize:
		c.Text = c.parsed.Normalized()
	default:
		c.Text = c.parsed.Text()
	}
	return c, nil
}

func sortedReferences(list []Reference) []Reference {
	return slices.Compact(slices.SortedStableFunc(slices.Values(list), func(a, b Reference) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

// inherit completes the metadata and the rule set from the newest version and from the configuration.
func (c *candidate) inherit() {
	if last := c.state.find(c.Subject, Latest, Live); last != nil {
		if c.RuleSet = cmp.Or(c.RuleSet, last.RuleSet); c.Metadata == nil && last.Metadata != nil {
			c.Metadata = last.Metadata.unnumbered()
		}
	}
	c.Metadata = c.config.DefaultMetadata.overriddenBy(c.Metadata).overriddenBy(c.config.OverrideMetadata)
	c.RuleSet = c.config.DefaultRuleSet.overriddenBy(c.RuleSet).overriddenBy(c.config.OverrideRuleSet).Completed()
}

// Register returns the version that has a schema. If it is new, the records store it.
func (s *State) Register(r Request) (*Version, []Record, error) {
	if err := checkSubject(r.Subject); err != nil {
		return nil, nil, err
	}
	if r.Version < Latest {
		return nil, nil, errBadVersion(r.Version)
	}
	if r.ID != nil && *r.ID >= 0 {
		return s.importVersion(r)
	}
	if last := s.find(r.Subject, Latest, Live); last != nil && strings.TrimSpace(r.Text) == "" && (r.Metadata != nil || r.RuleSet != nil) {
		r.Format, r.Text, r.References = last.Format, last.Text, last.References
	}
	c, invalid := s.prepare(r, Live)
	if invalid != nil && !isUnreadable(invalid) {
		return nil, nil, invalid
	}
	if c.config.DefaultMetadata != nil || c.config.OverrideMetadata != nil || c.config.DefaultRuleSet != nil || c.config.OverrideRuleSet != nil {
		c.inherit() // a version from before these settings does not match
	}
	old, err := c.lookUp(Live)
	if old != nil && (sameJSON(r.RuleSet, old.RuleSet) || sameJSON(r.RuleSet, old.RuleSet.Completed())) {
		return old, nil, nil // stored rules need not pass today's checks
	}
	if err = cmp.Or(err, r.RuleSet.check()); old != nil || err != nil {
		return old, nil, err
	}
	if invalid != nil {
		return nil, nil, invalid
	}
	v, err := c.nextVersion()
	if err != nil {
		return nil, nil, err
	}
	return v, s.recordsOf(v), nil
}

func (c *candidate) nextVersion() (*Version, error) {
	s := c.state
	if s.modeFor(c.Subject) != readWrite {
		return nil, cmp.Or(s.checkWritable(c.Subject), Errorf(NotPermitted, "Subject %s is not in read-write mode", c.Subject))
	}
	number, err := s.nextNumber(c.Subject)
	if err = cmp.Or(err, c.checkNew()); err != nil {
		return nil, err
	}
	if c.Version > 0 && c.Version != number {
		return nil, Errorf(BadSchema, "Version is not one more than previous version: the next one is %d.", number)
	}
	if problems, err := c.compare(s.newestFirst(c.Subject, Live)); err != nil || len(problems) > 0 {
		return nil, cmp.Or(err, Errorf(Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q, details: [%s]", c.Subject, strings.Join(problems, ", ")))
	}
	if c.Version != 0 || c.Metadata.property(versionProperty) != "" {
		c.Metadata = c.Metadata.overriddenBy(&Metadata{Properties: map[string]scalar{versionProperty: scalar(strconv.Itoa(int(number)))}})
	}
	v := &Version{Subject: c.Subject, Number: number, Schema: c.Schema, GUID: c.ComputeGUID()}
	v.ID, err = s.idFor(v)
	return v, err
}

// checkNew applies the rules that stored schemas need not follow.
func (c *candidate) checkNew() error {
	if validate := c.config.ValidateNewSchemas; validate == nil || *validate {
		if err := c.parsed.Check(); err != nil {
			return errInvalid(&c.Schema, err)
		}
	}
	return c.checkPrinted()
}

// checkPrinted refuses a schema whose stored text could not be read again, for example because it is longer than the request's.
func (c *candidate) checkPrinted() error {
	_, err := c.state.Parse(c.Parser, c.Subject, &c.Schema)
	return err
}

func (s *State) nextNumber(subject string) (int32, error) {
	last := cmp.Or(s.find(subject, Latest, WithDeleted), &Version{})
	if last.Number == math.MaxInt32 {
		return 0, Errorf(NotPermitted, "Subject %s has the highest possible version: use another subject.", subject)
	}
	return last.Number + 1, nil
}

// importVersion is Register for a request that names its id.
func (s *State) importVersion(r Request) (*Version, []Record, error) {
	c, err := s.prepare(r, WithDeleted)
	if err = cmp.Or(err, r.RuleSet.check()); err != nil {
		return nil, nil, err
	}
	v := &Version{Subject: r.Subject, Number: r.Version, ID: *r.ID, Schema: c.Schema, GUID: c.ComputeGUID()}
	refusal := c.checkPrinted()
	if other := s.Holder(schemas.ID{Number: v.ID}, contextOf(v.Subject)); other != nil {
		if same, err := c.equals(other); !same {
			refusal = cmp.Or(err, Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted.", v.ID))
		}
		v.Schema, v.GUID = other.Schema, other.GUID
	}
	old := s.find(v.Subject, v.Number, WithDeleted)
	if v.Number < 1 {
		old = s.InSubject(schemas.ID{Number: v.ID}, v.Subject, Live)
		v.Number, err = s.nextNumber(v.Subject)
	}
	switch {
	case refusal == nil && old != nil && old.ID == v.ID && !old.Deleted:
		return old, nil, nil
	case s.modeFor(v.Subject) != Import:
		refusal = cmp.Or(s.checkWritable(v.Subject), Errorf(NotPermitted, "Subject %s is not in import mode", v.Subject))
	case old != nil && old.ID != v.ID:
		refusal = Errorf(NotPermitted, "Version %d of subject %s has the id %d: first delete that version permanently.", v.Number, v.Subject, old.ID)
	}
	return v, s.recordsOf(v), cmp.Or(refusal, err)
}

func (s *State) recordsOf(v *Version) (records []Record) {
	const tenant = "default"
	context := contextOf(v.Subject)
	if _, known := treesOf(s).contexts.Get(context); !known && context != DefaultContext {
		records = append(records, Record{Marshal(recordKey{Type: contextRecord, Tenant: tenant, Context: context}), Marshal(map[string]string{"tenant": tenant, "context": context})})
	}
	return append(records, v.record())
}
