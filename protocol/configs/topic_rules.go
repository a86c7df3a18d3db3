package configs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// WholeNames compiles a regular expression that must match a whole name. The result for an empty text is nil.
func WholeNames(pattern string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(pattern); err != nil || pattern == "" { // "a)|(b" is valid only between the parentheses below
		return nil, err
	}
	return regexp.Compile(`^(?:` + pattern + `)$`)
}

// namePattern accepts what WholeNames does.
type namePattern struct{}

func (namePattern) check(name string, value any) error {
	if _, err := WholeNames(value.(string)); err != nil {
		return invalid(name, value, err.Error()+": write it in the syntax of RE2")
	}
	return nil
}

// SettingRule is an element of gregor.topic.rules.settings: the values that one setting of a topic may have.
type SettingRule struct {
	Key *Def
	// Allowed is the text after the equals sign.
	Allowed string
	ranges  []valueRange
}

// valueRange includes both of its ends. An open end is nil. A single value is both ends.
type valueRange struct{ low, high any }

// ParseSettingRule parses KEY=VALUES. The values are separated by |, and a range of numbers is LOW..HIGH, LOW.. or ..HIGH.
func ParseSettingRule(text string) (SettingRule, error) {
	key, allowed, _ := strings.Cut(text, "=")
	d, ok := Lookup(Topic, trim(key))
	if !ok {
		return SettingRule{}, fmt.Errorf("%q is not a setting of a topic: write rules such as retention.ms=3600000..604800000,cleanup.policy=delete|compact", key)
	}
	r := SettingRule{Key: d, Allowed: trim(allowed)}
	for choice := range strings.SplitSeq(allowed, "|") {
		x, err := r.parseRange(choice)
		if err != nil {
			return SettingRule{}, err
		}
		r.ranges = append(r.ranges, x)
	}
	return r, nil
}

func (r SettingRule) parseRange(text string) (x valueRange, err error) {
	low, high, isRange := strings.Cut(text, "..")
	if !isRange {
		high = low
	} else if !slices.Contains([]Type{Int, Long, Double}, r.Key.Type) {
		return x, fmt.Errorf("%s is not a number: separate its values by |", r.Key.Name)
	}
	if trim(low) != "" {
		x.low, err = r.Key.Parse(low)
	}
	if trim(high) != "" && err == nil {
		x.high, err = r.Key.Parse(high)
	}
	switch {
	case err != nil:
	case x.low == nil && x.high == nil:
		err = fmt.Errorf("a value of %s is missing: write KEY=VALUE|VALUE or KEY=LOW..HIGH", r.Key.Name)
	case x.low != nil && x.high != nil && r.compare(x.low, x.high) > 0:
		err = fmt.Errorf("the range %s of %s is empty: write the lower end first; unlimited is the highest value", text, r.Key.Name)
	}
	return x, err
}

// Allows reports whether the rule allows a result of Key.Parse. Each element of a list must be allowed, and there must be one:
// an empty cleanup.policy keeps records indefinitely.
func (r SettingRule) Allows(value any) bool {
	if list, ok := value.([]string); ok {
		return len(list) > 0 && !slices.ContainsFunc(list, func(element string) bool { return !r.Allows(element) })
	}
	return value != nil && slices.ContainsFunc(r.ranges, func(x valueRange) bool {
		return (x.low == nil || r.compare(x.low, value) <= 0) && (x.high == nil || r.compare(value, x.high) <= 0)
	})
}

// Highest returns the highest value that the rule allows, or nil if a range has no upper end.
func (r SettingRule) Highest() (highest any) {
	for _, x := range r.ranges {
		if x.high == nil {
			return nil
		}
		if highest == nil || r.compare(x.high, highest) > 0 {
			highest = x.high
		}
	}
	return highest
}

// compare orders two values of the rule's key. A negative retention is unlimited, and so the highest.
func (r SettingRule) compare(a, b any) int {
	switch a := a.(type) {
	case int64:
		switch r.Key.Name {
		case prop.RetentionMs.Name(), prop.RetentionBytes.Name(), prop.LocalRetentionMs.Name(), prop.LocalRetentionBytes.Name(),
			prop.GregorRetentionHoldMs.Name():
			return cmp.Compare(uint64(max(a, -1)), uint64(max(b.(int64), -1)))
		}
		return cmp.Compare(a, b.(int64))
	case int32, float64:
		return cmp.Compare(number(a), number(b))
	}
	return strings.Compare(Format(a), Format(b))
}

// settingRules accepts a list whose elements ParseSettingRule accepts.
type settingRules struct{}

func (settingRules) check(name string, value any) error {
	for _, text := range value.([]string) {
		if _, err := ParseSettingRule(text); err != nil {
			return invalid(name, value, err.Error())
		}
	}
	return nil
}
