package jmx

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// filter has the lists of included and excluded beans and attributes.
type filter struct {
	include, exclude                     []objectPattern // a nil include selects all beans
	includeAttributes, excludeAttributes []attributeList
}

type attributeList struct {
	beans objectPattern
	names []string
}

func newFilter(f *ruleFile) (out filter, err error) {
	if out.include, err = parseObjectPatterns(f.Include, f.Whitelist); err != nil {
		return out, err
	}
	if out.exclude, err = parseObjectPatterns(f.Exclude, f.Blacklist); err != nil {
		return out, err
	}
	if out.includeAttributes, err = parseAttributeLists(f.IncludeAttributes); err != nil {
		return out, err
	}
	out.excludeAttributes, err = parseAttributeLists(f.ExcludeAttributes)
	return out, err
}

// parseObjectPatterns reads the list with the old spelling only if the other one is missing.
func parseObjectPatterns(texts, oldSpelling []string) ([]objectPattern, error) {
	if texts == nil {
		texts = oldSpelling
	}
	if texts == nil {
		return nil, nil
	}
	patterns := []objectPattern{}
	for _, text := range texts {
		p, err := parseObjectPattern(text)
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, p)
	}
	return patterns, nil
}

func parseAttributeLists(byBean map[string][]string) (lists []attributeList, err error) {
	for text, names := range byBean {
		p, err := parseObjectPattern(text)
		if err != nil {
			return nil, err
		}
		lists = append(lists, attributeList{p, names})
	}
	return lists, nil
}

func (f *filter) selects(b Bean, attribute string) bool {
	matches := func(p objectPattern) bool { return p.matches(b) }
	if f.include != nil && !slices.ContainsFunc(f.include, matches) || slices.ContainsFunc(f.exclude, matches) {
		return false
	}
	hasBean := func(l attributeList) bool { return l.beans.matches(b) }
	hasAttribute := func(l attributeList) bool { return hasBean(l) && slices.Contains(l.names, attribute) }
	if slices.ContainsFunc(f.excludeAttributes, hasAttribute) {
		return false
	}
	return !slices.ContainsFunc(f.includeAttributes, hasBean) || slices.ContainsFunc(f.includeAttributes, hasAttribute)
}

// objectPattern is a javax.management.ObjectName with wildcards.
type objectPattern struct {
	domain        *regexp.Regexp
	keys          map[string]*regexp.Regexp
	allowsAnyKeys bool // a bean may have further keys
}

func parseObjectPattern(text string) (objectPattern, error) {
	if text == "" {
		text = "*:*"
	}
	domain, keys, _ := strings.Cut(text, ":")
	p := objectPattern{domain: wildcards(domain), keys: map[string]*regexp.Regexp{}}
	quoted := false
	isSeparator := func(c rune) bool {
		quoted = quoted != (c == '"')
		return c == ',' && !quoted
	}
	valid := keys != ""
	for _, key := range strings.FieldsFunc(keys, isSeparator) {
		if key == "*" {
			p.allowsAnyKeys = true
			continue
		}
		name, value, hasValue := strings.Cut(key, "=")
		p.keys[name], valid = wildcards(value), valid && hasValue
	}
	if !valid {
		return p, fmt.Errorf("%q is not an object name: write DOMAIN:KEY=VALUE,* or DOMAIN:*", text)
	}
	return p, nil
}

func wildcards(text string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(text, "?"))
	return regexp.MustCompile("^" + strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(quoted) + "$")
}

func (p objectPattern) matches(b Bean) bool {
	if !p.domain.MatchString(b.Domain) {
		return false
	}
	matched := 0
	for _, k := range b.Keys {
		if value := p.keys[k.Name]; value != nil && value.MatchString(k.Value) {
			matched++
		}
	}
	return matched == len(p.keys) && (p.allowsAnyKeys || matched == len(b.Keys))
}
