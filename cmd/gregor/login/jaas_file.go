package login

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/sasl"
)

// findModule returns the login module for the mechanism, and the place where it is configured. As in Kafka, this
// is the property sasl.jaas.config, or else the JAAS file that KAFKA_OPTS names. The place is empty if there is no
// login module.
func (s scope) findModule() (m sasl.LoginModule, place string, err error) {
	key := s.prefixed("sasl.jaas.config")
	if !s.values.IsSet(key) {
		return s.moduleOfFile()
	}
	m, err = sasl.ParseJAAS(string(s.values.Secret(key)))
	if err == nil && !isStandardModule(m) {
		err = fmt.Errorf("gregor loads no Java classes: for %s the login module must be %s", s.mechanism, modules[s.mechanism])
	}
	if err != nil {
		return m, key, fmt.Errorf("%s: %w", key, err)
	}
	return s.combine([]sasl.LoginModule{m}), key, nil
}

// moduleOfFile is like findModule, but looks only in the JAAS file.
func (s scope) moduleOfFile() (m sasl.LoginModule, place string, err error) {
	path := strings.TrimPrefix(strings.Trim(javaProperty("java.security.auth.login.config"), `="'`), "file:")
	if path == "" {
		return m, "", nil
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return m, "", fmt.Errorf("the JAAS file in KAFKA_OPTS: %w", err)
	}
	sections, err := sasl.ParseJAASFile(string(raw))
	if err != nil {
		return m, "", fmt.Errorf("%s: %w", path, err)
	}
	section := slices.DeleteFunc(s.section(sections), func(m sasl.LoginModule) bool { return !isStandardModule(m) })
	if len(section) == 0 {
		return m, "", nil
	}
	if err := expandJavaProperties(section); err != nil {
		return m, "", fmt.Errorf("%s: %w", path, err)
	}
	return s.combine(section), path, nil
}

// section returns the login modules for the listener. A listener can have a section of its own.
func (s scope) section(all map[string][]sasl.LoginModule) []sasl.LoginModule {
	if s.listener == "" {
		return all["KafkaClient"]
	}
	if own, ok := all[strings.ToLower(s.listener)+".KafkaServer"]; ok {
		return own
	}
	return all["KafkaServer"]
}

// isStandardModule reports whether m is the login module of a mechanism that gregor implements.
func isStandardModule(m sasl.LoginModule) bool {
	return slices.Contains(slices.Collect(maps.Values(modules)), m.Class)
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

// propertyReference matches ${name} in a JAAS file. It also matches ${{text}}, which Java leaves as it is.
var propertyReference = regexp.MustCompile(`\$\{\{.*?(?:\}\}|$)|\$\{[^}]*\}`)

// expandJavaProperties replaces the references to Java's system properties in the values of options.
func expandJavaProperties(section []sasl.LoginModule) (err error) {
	properties := configs.JavaProperties()
	properties["/"] = properties["file.separator"]
	for _, m := range section {
		for option, value := range m.Options {
			m.Options[option] = propertyReference.ReplaceAllStringFunc(value, func(found string) string {
				if strings.HasPrefix(found, "${{") {
					return found
				}
				text, ok := properties[found[2:len(found)-1]]
				if !ok { // the message has no name, because the text may be a part of a password
					err = fmt.Errorf("the option %s refers to a system property that is not set: add -Dname=value to KAFKA_OPTS", option)
				}
				return text
			})
		}
	}
	return err
}

// javaProperty returns a system property that KAFKA_OPTS or a similar variable sets, or "".
func javaProperty(name string) string { return configs.JavaProperties()[name] }
