package subjects

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// Config has the settings of a subject or a context.
type Config struct {
	Alias              string    `json:"alias,omitempty"`
	Normalize          *bool     `json:"normalize,omitempty"`
	ValidateFields     *bool     `json:"validateFields,omitempty"`
	ValidateNewSchemas *bool     `json:"validateNewSchemas,omitempty"`
	ValidateRules      *bool     `json:"validateRules,omitempty"`
	Level              string    `json:"compatibilityLevel,omitempty"`
	Policy             string    `json:"compatibilityPolicy,omitempty"`
	Group              string    `json:"compatibilityGroup,omitempty"`
	DefaultMetadata    *Metadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata   *Metadata `json:"overrideMetadata,omitempty"`
	DefaultRuleSet     *RuleSet  `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet    *RuleSet  `json:"overrideRuleSet,omitempty"`
}

var levels = []string{"NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"}

const (
	defaultLevel  = "BACKWARD"
	lenientPolicy = "LENIENT"

	readWrite        = "READWRITE"
	readOnly         = "READONLY"
	readOnlyOverride = "READONLY_OVERRIDE"
	// Import is the mode in which registrations choose their ids.
	Import = "IMPORT"
)

// setting is the value of a CONFIG or MODE record.
type setting struct {
	Subject string `json:"subject,omitempty"`
	Config
	Mode string `json:"mode,omitempty"`

	keys recordKeys
}

func (s *setting) record(keyType string) Record {
	return Record{Marshal(recordKey{Type: keyType, Subject: s.Subject}), Marshal(s)}
}

func applySetting(all *btree.Map[string, *setting], scope string, r Record) error {
	next := &setting{keys: settingOf(all, scope).keys.with(string(r.Key))}
	err := json.Unmarshal(r.Value, next)
	if err == nil {
		all.Set(scope, next)
	}
	return err
}

var noSetting = &setting{}

func settingOf(all *btree.Map[string, *setting], scope string) *setting {
	found, _ := all.Get(scope)
	return cmp.Or(found, noSetting)
}

// enclosing returns the scopes whose settings apply to a scope, nearest first.
func enclosing(scope string) []string { return []string{scope, Qualify("", scope), globalScope} }

// hasDefaults reports whether a scope has settings without a record.
func hasDefaults(scope string) bool { return scope == "" || scope == globalScope }

// configFor takes each field from the nearest scope that sets it.
func (s *State) configFor(scope string) Config {
	c := settingOf(treesOf(s).configs, scope).Config
	for _, outer := range enclosing(scope)[1:] {
		o := settingOf(treesOf(s).configs, outer)
		c = Config{c.Alias, cmp.Or(c.Normalize, o.Normalize), cmp.Or(c.ValidateFields, o.ValidateFields), cmp.Or(c.ValidateNewSchemas, o.ValidateNewSchemas),
			cmp.Or(c.ValidateRules, o.ValidateRules), cmp.Or(c.Level, o.Level), cmp.Or(c.Policy, o.Policy), cmp.Or(c.Group, o.Group),
			cmp.Or(c.DefaultMetadata, o.DefaultMetadata), cmp.Or(c.OverrideMetadata, o.OverrideMetadata),
			cmp.Or(c.DefaultRuleSet, o.DefaultRuleSet), cmp.Or(c.OverrideRuleSet, o.OverrideRuleSet)}
	}
	c.Level = cmp.Or(c.Level, defaultLevel)
	return c
}

// Config returns the own settings of a scope, or all that apply to it if inherited is set. The result always has a level.
func (s *State) Config(scope string, inherited bool) (Config, error) {
	own, all := settingOf(treesOf(s).configs, scope), s.configFor(scope)
	if inherited || hasDefaults(scope) {
		return all.withCompletedRules(), nil
	}
	if own == noSetting {
		return Config{}, Errorf(NoConfig, "Subject '%s' does not have subject-level compatibility configured", scope)
	}
	c := own.Config
	c.Level = all.Level
	return c.withCompletedRules(), nil
}

func (c Config) withCompletedRules() Config {
	c.DefaultRuleSet, c.OverrideRuleSet = c.DefaultRuleSet.Completed(), c.OverrideRuleSet.Completed()
	return c
}

// ResolveAlias returns the subject for which a name stands.
func (s *State) ResolveAlias(subject string) string {
	if alias := settingOf(treesOf(s).configs, subject).Alias; alias != "" && !IsContext(subject) {
		return Qualify(alias, subject)
	}
	return subject
}

// SetConfig changes the fields that a request has, and removes those that are null. A request calls the level "compatibility".
func (s *State) SetConfig(scope string, request map[string]json.RawMessage) ([]Record, error) {
	var fields map[string]json.RawMessage
	old := settingOf(treesOf(s).configs, scope).Config
	_ = json.Unmarshal(Marshal(old), &fields) // it is an object
	maps.Copy(fields, request)
	level, setsLevel := request["compatibility"]
	if setsLevel {
		fields["compatibilityLevel"] = level
	}
	next := setting{Subject: scope}
	if err := json.Unmarshal(Marshal(fields), &next.Config); err != nil {
		return nil, Errorf(BadLevel, "Invalid configuration: %v", err)
	}
	next.Level, next.Policy = strings.ToUpper(next.Level), strings.ToUpper(next.Policy)
	if string(level) == `""` || next.Level != "" && !slices.Contains(levels, next.Level) {
		return nil, Errorf(BadLevel, "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, forward_transitive, and full_transitive")
	}
	if !slices.Contains([]string{"", "STRICT", lenientPolicy}, next.Policy) {
		return nil, Errorf(BadLevel, "Invalid compatibility policy. Valid values are strict and lenient")
	}
	err := cmp.Or(checkScope(scope), s.checkWritable(scope))
	// Stored rules need not pass today's checks.
	if !sameJSON(next.DefaultRuleSet, old.DefaultRuleSet) {
		err = cmp.Or(err, next.DefaultRuleSet.check())
	}
	if !sameJSON(next.OverrideRuleSet, old.OverrideRuleSet) {
		err = cmp.Or(err, next.OverrideRuleSet.check())
	}
	if err != nil {
		return nil, err
	}
	next.Config = next.withCompletedRules()
	return []Record{next.record(configRecord)}, nil
}

// DeleteConfig removes the settings of a scope, and returns them.
func (s *State) DeleteConfig(scope string) (Config, []Record, error) {
	old, err := s.Config(scope, false)
	if err != nil {
		return old, nil, errNoSubject(scope)
	}
	return old, settingOf(treesOf(s).configs, scope).keys.tombstones(), s.checkWritable(scope)
}

func (s *State) modeFor(scope string) (mode string) {
	for _, outer := range enclosing(scope) {
		if own := settingOf(treesOf(s).modes, outer).Mode; mode == "" || own == readOnlyOverride {
			mode = own
		}
	}
	return cmp.Or(mode, readWrite)
}

// Mode is like Config for the mode.
func (s *State) Mode(scope string, inherited bool) (string, error) {
	if !inherited && !hasDefaults(scope) && settingOf(treesOf(s).modes, scope) == noSetting {
		return "", Errorf(NoMode, "Subject '%s' does not have subject-level mode configured", scope)
	}
	return s.modeFor(scope), nil
}

func (s *State) checkWritable(scope string) error {
	if mode := s.modeFor(scope); mode == readOnly || mode == readOnlyOverride {
		return Errorf(NotPermitted, "Subject %s is in read-only mode", cmp.Or(scope, "null"))
	}
	return nil
}

// SetMode sets the mode of a scope. Without force, Import needs a scope without live versions, and deletes the others permanently.
func (s *State) SetMode(scope, mode string, force bool) (records []Record, err error) {
	if !slices.Contains([]string{readWrite, readOnly, readOnlyOverride, Import}, mode) {
		return nil, Errorf(BadMode, "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT.")
	}
	if mode == Import && !force && s.modeFor(scope) != Import {
		if len(s.inScope(scope, Live)) > 0 {
			return nil, Errorf(NotPermitted, "Cannot import since found existing subjects: add force=true.")
		}
		records, err = s.purge(s.inScope(scope, OnlyDeleted))
	}
	return append(records, (&setting{Subject: scope, Mode: mode}).record(modeRecord)), cmp.Or(err, checkScope(scope))
}

// DeleteMode removes the mode of a scope, and returns it.
func (s *State) DeleteMode(scope string) (string, []Record, error) {
	old, err := s.Mode(scope, false)
	if err != nil {
		return "", nil, errNoSubject(scope)
	}
	return old, settingOf(treesOf(s).modes, scope).keys.tombstones(), nil
}

func (s *State) inScope(scope string, f Filter) []*Version {
	switch {
	case scope == globalScope:
		return slices.Collect(s.WithPrefix(join(anyContext, ""), f))
	case IsContext(scope):
		return slices.Collect(s.WithPrefix(scope, f))
	}
	return slices.Collect(s.newestFirst(scope, f))
}
