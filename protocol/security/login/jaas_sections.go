package login

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// findModule returns the login module for the mechanism, and the place where it is configured. The place is
// empty if there is no login module.
func (s scope) findModule() (m sasl.LoginModule, place string, err error) {
	section, err := s.findSection()
	if err != nil || len(section.modules) == 0 {
		return m, "", err
	}
	if standard := slices.DeleteFunc(slices.Clone(section.modules), isForeignModule); len(standard) > 0 {
		return s.combine(standard), section.place, nil
	}
	if err := s.refuseForeignModules(section.modules); err != nil {
		return m, "", fmt.Errorf("%s: %w", section.place, err)
	}
	return withoutCredentials(section.modules[0]), section.place, nil
}

// findSection returns all login modules for the mechanism. As in Kafka, they are in the property
// sasl.jaas.config, or else in a JAAS file.
func (s scope) findSection() (jaasSection, error) {
	key := prefixed(s, prop.SASLJAASConfig)
	if !s.values.IsSet(key) {
		return s.sectionOfFile()
	}
	m, err := sasl.ParseJAAS(string(s.values.Secret(key)))
	if err != nil {
		return jaasSection{}, fmt.Errorf("%s: %w", key, err)
	}
	return jaasSection{key.Name(), []sasl.LoginModule{m}}, nil
}

// sectionOfFile is like findSection, but looks only in the JAAS files.
func (s scope) sectionOfFile() (jaasSection, error) {
	system := s.values.Environment().JavaProperties()
	sections, err := readJAASFiles(system)
	if err != nil {
		return jaasSection{}, err
	}
	found := s.section(sections)
	used := slices.DeleteFunc(slices.Clone(found.modules), isForeignModule)
	if len(used) == 0 {
		used = found.modules
	}
	if err := expandJavaProperties(used, system); err != nil {
		return jaasSection{}, fmt.Errorf("%s: %w", found.place, err)
	}
	return found, nil
}

// jaasSection has the login modules of one section of a JAAS file, or the one of sasl.jaas.config.
type jaasSection struct {
	place   string // the path of the file, or the name of the property
	modules []sasl.LoginModule
}

// readJAASFiles returns the sections of all JAAS files, by name. As in Java, only one file may have each section.
func readJAASFiles(system map[string]string) (map[string]jaasSection, error) {
	paths, err := findJAASFiles(system)
	if err != nil {
		return nil, err
	}
	all := map[string]jaasSection{}
	for _, path := range paths {
		raw, err := textfile.ReadBytes(path, textfile.MaxSettingsBytes)
		if err != nil {
			return nil, fmt.Errorf("the JAAS file: %w", err)
		}
		sections, err := sasl.ParseJAASFile(string(raw))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		for name, modules := range sections {
			if other, twice := all[name]; twice {
				return nil, fmt.Errorf("%s and %s both have the section %.40s: remove one of them", other.place, path, name)
			}
			all[name] = jaasSection{path, modules}
		}
	}
	return all, nil
}

// section returns the login modules for the listener. A listener can have a section of its own.
func (s scope) section(all map[string]jaasSection) jaasSection {
	if s.listener == "" {
		return all["KafkaClient"]
	}
	if own, ok := all[strings.ToLower(s.listener)+".KafkaServer"]; ok {
		return own
	}
	return all["KafkaServer"]
}

// combine returns one login module with the options that Kafka uses for the mechanism. Kafka runs all
// modules of a section, whichever mechanism they are for. So the first username and the first password
// apply, and every PlainLoginModule adds its users. The section must not be empty.
func (s scope) combine(section []sasl.LoginModule) sasl.LoginModule {
	isUser := func(option, _ string) bool { return strings.HasPrefix(option, "user_") }
	out := section[max(0, slices.IndexFunc(section, func(m sasl.LoginModule) bool { return m.Class == modules[s.mechanism] }))]
	out.Options = maps.Clone(out.Options)
	maps.DeleteFunc(out.Options, isUser)
	for _, m := range slices.Backward(section) {
		plain, scram := m.Class == modules[sasl.Plain], m.Class == modules[sasl.ScramSHA256]
		for option, value := range m.Options {
			if plain && isUser(option, value) || (plain || scram) && (option == "username" || option == "password") {
				out.Options[option] = value
			}
		}
	}
	return out
}
