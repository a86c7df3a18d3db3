package subjects

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// RuleSet has the rules that serializers execute.
type RuleSet struct {
	Migration []Rule `json:"migrationRules,omitempty"`
	Domain    []Rule `json:"domainRules,omitempty"`
	Encoding  []Rule `json:"encodingRules,omitempty"`
	EnableAt  string `json:"enableAt,omitempty"`
}

// Rule is a condition or a transformation.
type Rule struct {
	Name      string            `json:"name"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind,omitempty"`
	Mode      string            `json:"mode,omitempty"`
	Type      string            `json:"type,omitempty"`
	Tags      stringSet         `json:"tags,omitempty"`
	Params    map[string]scalar `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled"`
}

// The values that Confluent's registry allows. The first kind and the first mode of dataModes are its defaults.
var (
	ruleKinds      = []string{"TRANSFORM", "CONDITION"}
	dataModes      = []string{"WRITEREAD", "WRITE", "READ"}
	migrationModes = []string{"UPDOWN", "UPGRADE", "DOWNGRADE"}
	environments   = []string{"ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"}

	ruleName = lazyregexp.New(`^[\pL_][\pL\p{Nd}_-]{0,255}$`)
)

// Completed returns the rules as clients must get them. It returns r itself if that needs no change, so also for nil.
//
// A serializer skips a rule whose mode it does not know, and then writes in clear what the rule should mask. So a missing
// value gets its default, and so does a wrong one that an earlier release has stored. The stored rules stay as they are,
// because records can have the GUID that was computed from them.
func (r *RuleSet) Completed() *RuleSet {
	if r == nil {
		return nil
	}
	out, changed := *r, false
	choose := func(value *string, allowed []string, otherwise string) {
		chosen := strings.ToUpper(*value)
		if !slices.Contains(allowed, chosen) {
			chosen = otherwise
		}
		changed = changed || chosen != *value
		*value = chosen
	}
	choose(&out.EnableAt, environments, "")
	for _, rules := range []*[]Rule{&out.Migration, &out.Domain, &out.Encoding} {
		*rules = slices.Clone(*rules)
		for i := range *rules {
			rule := &(*rules)[i]
			choose(&rule.Kind, ruleKinds, ruleKinds[0])
			if rules == &out.Migration { // no direction is a safe guess
				choose(&rule.Mode, migrationModes, cmp.Or(rule.Mode, dataModes[0]))
			} else {
				choose(&rule.Mode, dataModes, dataModes[0])
			}
		}
	}
	if !changed {
		return r
	}
	return &out
}

// TransformsWrites returns the name of a rule with which serializers change what they write, if there is one.
func (r *RuleSet) TransformsWrites() (name string, found bool) {
	all := cmp.Or(r.Completed(), &RuleSet{})
	if !slices.Contains([]string{"", "ALL", "CLIENT"}, all.EnableAt) {
		return "", false
	}
	for _, rule := range slices.Concat(all.Domain, all.Encoding) {
		if rule.Kind == "TRANSFORM" && rule.Mode != "READ" && !rule.Disabled {
			return rule.Name, true
		}
	}
	return "", false
}

// check makes the checks of Confluent's registry for the rules of a request.
func (r *RuleSet) check() error {
	if r == nil {
		return nil
	}
	if r.EnableAt != "" && !slices.Contains(environments, r.EnableAt) {
		return Errorf(BadRuleSet, "The rule set has the enableAt %.50q: write one of %v.", r.EnableAt, environments)
	}
	all := slices.Concat(r.Migration, r.Domain, r.Encoding)
	if len(ruleNames(all)) < len(all) {
		return Errorf(BadRuleSet, "A rule has the name of another rule: give each its own.")
	}
	for i, rule := range all {
		modes := dataModes
		if i < len(r.Migration) {
			modes = migrationModes
		}
		if err := rule.check(modes); err != nil {
			return err
		}
	}
	return nil
}

func (r Rule) check(modes []string) error {
	mode := cmp.Or(r.Mode, dataModes[0])
	hasTwoDirections := mode == modes[0]
	switch {
	case !ruleName.MatchString(r.Name):
		return Errorf(BadRuleSet, "A rule has the name %.300q: write 1 to 256 letters, digits, _ and -, and begin with a letter or _.", r.Name)
	case r.Type == "":
		return Errorf(BadRuleSet, "The rule %s has no type: name its executor, such as CEL.", r.Name)
	case r.Kind != "" && !slices.Contains(ruleKinds, r.Kind):
		return Errorf(BadRuleSet, "The rule %s has the kind %.50q: write one of %v.", r.Name, r.Kind, ruleKinds)
	case !slices.Contains(modes, mode):
		return Errorf(BadRuleSet, "The rule %s has the mode %.50q: in its list, write one of %v.", r.Name, r.Mode, modes)
	case !hasTwoDirections && strings.Contains(r.OnSuccess+r.OnFailure, ","):
		return Errorf(BadRuleSet, "The rule %s has two actions for one direction: name one, or use the mode %s.", r.Name, modes[0])
	}
	return nil
}

func (r *RuleSet) overriddenBy(other *RuleSet) *RuleSet {
	if r == nil || other == nil {
		return cmp.Or(r, other)
	}
	merge := func(base, top []Rule) []Rule {
		replaced := ruleNames(top)
		return append(slices.DeleteFunc(slices.Clone(base), func(rule Rule) bool { return replaced[rule.Name] }), top...)
	}
	return &RuleSet{merge(r.Migration, other.Migration), merge(r.Domain, other.Domain), merge(r.Encoding, other.Encoding), cmp.Or(other.EnableAt, r.EnableAt)}
}

func ruleNames(rules []Rule) map[string]bool {
	names := map[string]bool{}
	for i := range rules {
		names[rules[i].Name] = true
	}
	return names
}
