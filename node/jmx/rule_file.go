package jmx

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// ruleFile is the exporter's configuration. Other keys are ignored, as the exporter does.
type ruleFile struct {
	LowerNames        bool                `yaml:"lowercaseOutputName"`
	LowerLabels       bool                `yaml:"lowercaseOutputLabelNames"`
	InferCounters     bool                `yaml:"inferCounterTypeFromName"`
	Include           []string            `yaml:"includeObjectNames"`
	Whitelist         []string            `yaml:"whitelistObjectNames"`
	Exclude           []string            `yaml:"excludeObjectNames"`
	Blacklist         []string            `yaml:"blacklistObjectNames"`
	IncludeAttributes map[string][]string `yaml:"includeObjectNameAttributes"`
	ExcludeAttributes map[string][]string `yaml:"excludeObjectNameAttributes"`
	Rules             []writtenRule       `yaml:"rules"`
	// HTTPServer stays a node, because a key without a value must not count as a missing key.
	HTTPServer yaml.Node `yaml:"httpServer"`
}

// writtenRule is a rule as the file has it.
type writtenRule struct {
	Pattern, Name, Help *string
	Value, Type         string
	Factor              string `yaml:"valueFactor"`
	SnakeCase           bool   `yaml:"attrNameSnakeCase"`
	Cache               bool
	Labels              map[string]string
}

func readRuleFile(path string) (*ruleFile, error) {
	content, err := configs.ReadRegularFile(path, textfile.MaxSettingsBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: give the node's user a readable rule file there", err)
	}
	return parseRuleFile(content)
}

func parseRuleFile(content []byte) (*ruleFile, error) {
	var root yaml.Node
	f := &ruleFile{}
	// The library itself reads byte order marks, UTF-16 and CRLF.
	if !textfile.IsUTF16(content) {
		content = bytes.ToValidUTF8(content, []byte("\ufffd")) // as Java does, so a comment may be in Latin-1
	}
	err := yaml.Unmarshal(content, &root)
	if err == nil && root.Kind != 0 {
		keepLastKeys(&root)
		err = root.Decode(f)
	}
	return f, withoutText(err)
}

// keepLastKeys removes all but the last of equal keys. The exporter accepts such files, and the library does not.
func keepLastKeys(n *yaml.Node) {
	if n.Kind == yaml.MappingNode {
		seen := map[string]bool{}
		for i := len(n.Content) - 2; i >= 0; i -= 2 {
			key := n.Content[i].Value
			if seen[key] {
				n.Content = slices.Delete(n.Content, i, i+2)
			}
			seen[key] = true
		}
	}
	for _, child := range n.Content {
		keepLastKeys(child)
	}
}

var lineNumber = lazyregexp.New(`line \d+`)

// withoutText replaces an error of the YAML library, because it may quote a password.
func withoutText(err error) error {
	if err == nil {
		return nil
	}
	place := "the file"
	if found := lineNumber.FindStringSubmatch(err.Error()); found != nil {
		place = found[0]
	}
	if _, isType := errors.AsType[*yaml.TypeError](err); isType {
		return fmt.Errorf("%s has the wrong kind of value: compare it with the JMX exporter's documentation", place)
	}
	return fmt.Errorf("%s is not valid YAML: replace tabs, and check the indentation and the quotes", place)
}
