package configs

import (
	"os"
	"os/user"
	"regexp"
	"strings"
)

// javaOptionVariables are the environment variables from which Java and Kafka's scripts take the options
// of the virtual machine. A later one overrides an earlier one.
var javaOptionVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS",
	"KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS"}

// JavaProperties returns the system properties that Apache Kafka would have in this environment: those
// that an option -Dname=value sets, for example in KAFKA_OPTS, and the directories that Java sets itself.
// The values may be passwords.
func (e Environment) JavaProperties() map[string]string {
	out := map[string]string{"file.separator": string(os.PathSeparator), "java.io.tmpdir": os.TempDir()}
	if u, err := user.Current(); err == nil { // not $HOME, which may be the folder of another user after sudo
		out["user.home"] = u.HomeDir
	} else if dir, err := os.UserHomeDir(); err == nil {
		out["user.home"] = dir
	}
	if dir := e.Get("JAVA_HOME"); dir != "" {
		out["java.home"] = dir
	}
	if dir, err := os.Getwd(); err == nil {
		out["user.dir"] = dir
	}
	for _, option := range e.JavaOptions() {
		if property, ok := strings.CutPrefix(option, "-D"); ok {
			name, value, _ := strings.Cut(property, "=")
			out[name] = value
		}
	}
	return out
}

// JavaOptions returns the options that the virtual machine of Apache Kafka would have in this environment, in their
// order. They may contain passwords.
func (e Environment) JavaOptions() (options []string) {
	for _, variable := range javaOptionVariables {
		options = append(options, javaOptions(e.Get(variable))...)
	}
	return options
}

// javaOptions splits a text at the spaces outside of quotes, and removes the quotes. A quote without a partner remains.
func javaOptions(text string) []string {
	if text == "" {
		return nil
	}
	const quoted = `"[^"]*"|'[^']*'`
	options, quotes := regexp.MustCompile(`(?:`+quoted+`|\S)+`).FindAllString(text, -1), regexp.MustCompile(quoted)
	for i := range options {
		options[i] = quotes.ReplaceAllStringFunc(options[i], func(q string) string { return q[1 : len(q)-1] })
	}
	return options
}
