package sasl

import (
	"errors"
	"fmt"
)

// ParseJAASFile parses a JAAS file, which has sections with login modules:
//
//	KafkaServer {
//	  <class> required <option>=<value> ... ;
//	};
//
// It returns the login modules of each section. Error texts do not contain the values of options.
func ParseJAASFile(text string) (map[string][]LoginModule, error) {
	sections, t := map[string][]LoginModule{}, tokenizer{rest: text, braces: "{}"}
	for t.next() != endOfText {
		name := t.text
		if t.next(); t.text != "{" || name == "" {
			return nil, errors.New("a section of a JAAS file begins with its name and {")
		}
		modules, err := t.modules()
		if err != nil {
			return nil, fmt.Errorf("section %.40s: %w", name, err)
		}
		sections[name] = modules
	}
	return sections, nil
}

// modules returns the login modules up to the end of the section.
func (t *tokenizer) modules() (all []LoginModule, err error) {
	for {
		start := *t
		if t.next(); t.text == "}" {
			if t.next() != ';' {
				return nil, errors.New("a section of a JAAS file ends with };")
			}
			return all, nil
		}
		*t = start
		m, err := t.module()
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
}
