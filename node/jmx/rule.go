package jmx

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/gregorbroker/gregor/internal/javaregexp"
)

// separator joins the texts of a rule to one replacement, so that one match expands them all. No bean contains it.
const separator = "\x00"

// rule turns attributes into series.
type rule struct {
	writtenRule
	file        *ruleFile
	naming      naming
	pattern     *javaregexp.Regexp // nil matches everything
	literals    []string           // each match contains all of these
	replacement string             // an empty text, the value, the name, the help, and each label's name and value
	factor      float64
	// readsValue is true if the pattern continues after a colon, so that a new value can turn a mismatch into a match.
	readsValue bool
}

// series is what a rule makes of an attribute. Without a name, the attribute is left out.
type series struct {
	metric   unique.Handle[metric]
	labels   string // as on the page, without the braces
	factor   float64
	value    float64 // replaces that of the attribute if hasValue is true
	hasValue bool
}

type metric struct{ name, kind, help string }

func newRule(w writtenRule, f *ruleFile, n naming) (*rule, error) {
	r := &rule{writtenRule: w, file: f, naming: n, factor: 1}
	if factor, err := strconv.ParseFloat(w.Factor, 64); err == nil {
		r.factor = factor
	}
	switch {
	case w.Name == nil && (w.Labels != nil || w.Help != nil):
		return nil, errors.New("it has labels or a help text, but no name: add one")
	case w.Pattern == nil && (w.Name != nil || w.Value != ""):
		return nil, errors.New("it has a name or a value, but no pattern: add one")
	case w.Pattern == nil:
		return r, nil
	}
	texts := []string{"", w.Value, textOf(w.Name), textOf(w.Help)}
	for _, label := range slices.Sorted(maps.Keys(w.Labels)) {
		texts = append(texts, label, w.Labels[label])
	}
	if strings.Contains(strings.Join(texts, ""), separator) {
		return nil, errors.New("it has the character NUL: remove it")
	}
	r.replacement = strings.Join(texts, separator)
	r.literals = requiredLiterals(*w.Pattern)
	inner := strings.TrimRight(strings.ReplaceAll(*w.Pattern, "(?:", "("), ": ")
	r.readsValue = !w.Cache && (strings.Contains(inner, ":") || strings.Contains(inner, `\s`))
	var err error
	r.pattern, err = javaregexp.Compile("^.*(?:" + *w.Pattern + ").*$")
	return r, err
}

func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// apply returns the series for an attribute, and whether the rule matches. beanText is the result of Bean.appendTo.
func (r *rule) apply(b Bean, beanText, attribute, value string) (s series, matches bool, err error) {
	help := b.Domain + ":name=" + b.key("name") + ",type=" + b.key("type") + ",attribute=" + attribute
	if r.SnakeCase {
		attribute = snakeCase(attribute)
	}
	if r.Cache {
		value = "<cache>"
	}
	texts, err := r.expand(beanText + attribute + ": " + value)
	if texts == nil {
		return s, false, err
	}
	if s.hasValue = r.Value != ""; s.hasValue {
		if s.value, err = strconv.ParseFloat(strings.TrimSpace(texts[0]), 64); err != nil {
			return series{}, true, nil
		}
	}
	name, labels := texts[1], texts[3:]
	if r.Name == nil {
		name = b.Domain + "_" + b.Keys[0].Value + "_" + attribute
		for _, k := range b.Keys[1:] {
			labels = append(labels, k.Name, k.Value)
		}
	}
	if name == "" {
		return series{}, true, nil
	}
	if r.Help != nil {
		help = texts[2]
	}
	s.metric, s.labels, s.factor = unique.Make(r.metric(name, help)), labelText(labels, r.file.LowerLabels), r.factor
	return s, true, nil
}

// expand returns the value, the name, the help and the labels for an input, or nil if the pattern does not match.
func (r *rule) expand(input string) ([]string, error) {
	if r.pattern == nil {
		return make([]string, 3), nil
	}
	for _, literal := range r.literals {
		if !strings.Contains(input, literal) {
			return nil, nil
		}
	}
	replaced, err := r.pattern.ReplaceFirst(input, r.replacement)
	if errors.Is(err, javaregexp.ErrTooExpensive) {
		return nil, errors.New("its pattern needs more than a second for one attribute: remove nested repetitions")
	}
	if err != nil {
		return nil, errors.New(`a $ refers to no group of its pattern, or a \ escapes nothing: correct it`)
	}
	if texts, matches := strings.CutPrefix(replaced, separator); matches {
		return strings.Split(texts, separator), nil
	}
	return nil, nil
}

func (r *rule) metric(name, help string) metric {
	if name = safeName(name); r.file.LowerNames {
		name = strings.ToLower(name)
	}
	kind := "untyped"
	isInferred := r.file.InferCounters && r.Type == "" && strings.HasSuffix(name, "_total")
	if r.Type == "COUNTER" || isInferred {
		kind = "counter"
	} else if r.Type == "GAUGE" {
		kind = "gauge"
	}
	if r.naming == reservedEndings {
		name = withoutReservedEndings(name)
	} else if r.naming == counterEndings && kind == "counter" && !strings.HasSuffix(name, "_total") {
		kind = "untyped"
	}
	return metric{name, kind, help}
}
