package spec

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorbroker/gregor/tools/human"
)

// Format returns the file as YAML that is safe for a terminal.
func (f *File) Format() (string, error) {
	// The flow style avoids block scalars, which the library cannot read back if they begin with a tab.
	inFlowStyle := struct {
		File *File `yaml:",flow"`
	}{f}
	var outer yaml.Node
	if err := outer.Encode(inFlowStyle); err != nil {
		return "", err
	}
	root := outer.Content[1]
	setStyles(root)
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(root), encoder.Close()); err != nil {
		return "", err
	}
	// The library does not escape the characters that reverse a text. Within double quotes, Go's escapes are also YAML's.
	lines := strings.Split(text.String(), "\n")
	for i, line := range lines {
		lines[i] = human.Text(line)
	}
	return strings.Join(lines, "\n"), nil
}

func setStyles(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle | yaml.SingleQuotedStyle // the encoder adds the quotes that are still needed
	if human.Text(n.Value) != n.Value {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		if n.Kind == yaml.SequenceNode && child.Kind == yaml.ScalarNode {
			n.Style = yaml.FlowStyle
		}
		setStyles(child)
	}
}
