package properties

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/internal/javaregexp"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// provider returns the value of a key from another source than the configuration itself (KIP-297). The
// path may be empty.
type provider func(path, key string) (string, error)

// Providers are the providers in config.providers, by name. They replace placeholders in values, such
// as ${file:/etc/kafka/secrets.properties:password}.
type Providers map[string]provider

// placeholder matches ${provider:[path:]key}.
var placeholder = lazyregexp.New(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// providerClasses maps the names of Kafka's classes to functions that create the provider from its
// parameters.
var providerClasses = map[string]func(params map[string]string, env configs.Environment) (provider, error){
	"org.apache.kafka.common.config.provider.FileConfigProvider":      newFileProvider,
	"org.apache.kafka.common.config.provider.DirectoryConfigProvider": newDirectoryProvider,
	"org.apache.kafka.common.config.provider.EnvVarConfigProvider":    newEnvProvider,
}

// newProviders creates the providers in config.providers. A provider with a missing or unknown class
// causes an error only when a value refers to it.
func newProviders(props map[string]string, env configs.Environment) (Providers, error) {
	out := Providers{}
	for name := range strings.SplitSeq(props[prop.ConfigProviders.Name()], ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		prefix := "config.providers." + name
		class := strings.TrimSpace(props[prefix+".class"])
		create, known := providerClasses[class]
		if !known {
			err := fmt.Errorf("%s.class is %q: gregor has Kafka's FileConfigProvider, DirectoryConfigProvider and EnvVarConfigProvider", prefix, class)
			if class == "" {
				err = missingValue{err}
			}
			out[name] = func(string, string) (string, error) { return "", err }
			continue
		}
		params := map[string]string{}
		for key, value := range props {
			if param, ok := strings.CutPrefix(key, prefix+".param."); ok {
				params[param] = value
			}
		}
		p, err := create(params, env)
		if err != nil {
			return nil, fmt.Errorf("%s.param.%w", prefix, err)
		}
		out[name] = p
	}
	return out, nil
}

// Expand returns a copy of props in which the providers of config.providers have replaced the
// placeholders. It also returns these providers.
func Expand(props map[string]string) (map[string]string, Providers, error) {
	p, err := newProviders(props, os.LookupEnv)
	if err != nil {
		return nil, nil, err
	}
	out, errs := p.expand(props, func(string) bool { return true })
	return out, p, errs.Err()
}

// ExpandPasswords returns a copy of a dynamic configuration in which the placeholders in passwords are
// replaced. All other values stay as they are: their text appears in responses and error messages, so a
// client could read files and environment variables of the node.
func (p Providers) ExpandPasswords(props map[string]string) (map[string]string, error) {
	out, errs := p.expandForNode(props, isPassword)
	return out, errs.Err()
}

func (p Providers) expand(props map[string]string, selected func(key string) bool) (out map[string]string, errs Unresolved) {
	out = maps.Clone(props)
	for _, key := range sortedKeys(props) {
		if !selected(key) || strings.HasPrefix(key, "config.providers") {
			continue
		}
		out[key] = placeholder.ReplaceAllStringFunc(props[key], func(found string) string {
			parts := placeholder.FindStringSubmatch(found)
			get, known := p[parts[1]]
			if !known {
				return found // other text, as in Kafka
			}
			value, err := get(joinDrive(parts[2], parts[3]))
			if err != nil {
				failed := placeholderError{key, found, err}
				errs = append(errs, failed)
				return failed.substitute()
			}
			return value
		})
	}
	return out, errs
}

func sortedKeys(props map[string]string) []string { return slices.Sorted(maps.Keys(props)) }

// joinDrive corrects the path and the key of ${file:C:/secrets:key}, which were split after the drive of Windows.
func joinDrive(path, key string) (string, string) {
	rest, name, found := strings.Cut(key, ":")
	if whole := path + ":" + rest; found && filepath.VolumeName(whole) == path+":" && filepath.IsAbs(whole) {
		return whole, name
	}
	return path, key
}

// newFileProvider returns a provider that reads keys of properties files.
func newFileProvider(params map[string]string, _ configs.Environment) (provider, error) {
	allowed, err := newAllowedPaths(params)
	return func(path, key string) (string, error) {
		if path == "" {
			return "", missingValue{errors.New("write the file before the last colon, and the key after it")}
		}
		raw, err := allowed.read(path)
		if err != nil {
			return "", err
		}
		if raw, err = io.ReadAll(textfile.NewReader(bytes.NewReader(raw))); err != nil || !utf8.Valid(raw) {
			return "", errors.New("the file is not UTF-8")
		}
		props, err := parseProperties(raw, utf8.DecodeRune)
		if err != nil { // the error is not returned, because it contains text of the file
			return "", errors.New(`the file is not a properties file: write \\ for a backslash`)
		}
		value, ok := props[key]
		if !ok {
			return "", missingValue{fmt.Errorf("the file has no key %s", key)}
		}
		return value, nil
	}, err
}

// newDirectoryProvider returns a provider whose keys are the files of a directory.
func newDirectoryProvider(params map[string]string, _ configs.Environment) (provider, error) {
	allowed, err := newAllowedPaths(params)
	return func(path, key string) (string, error) {
		if key != filepath.Base(key) {
			return "", missingValue{errors.New("write the directory before the last colon, and the name of a file after it")}
		}
		raw, err := allowed.read(filepath.Join(path, key))
		if errors.Is(err, fs.ErrNotExist) {
			err = missingValue{err}
		}
		return string(raw), err
	}, err
}

// newEnvProvider returns a provider that reads environment variables.
func newEnvProvider(params map[string]string, env configs.Environment) (provider, error) {
	const param = "allowlist.pattern"
	pattern, set := params[param]
	allowed, err := javaregexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", param, err)
	}
	return func(path, key string) (string, error) {
		if path != "" {
			return "", errors.New("environment variables have no path")
		}
		value, ok := env(key)
		if !ok {
			return "", missingValue{errors.New("the environment variable is not set")}
		}
		if !set { // a match would start the clock goroutine of regexp2, which outlives the node
			return value, nil
		}
		if ok, err := allowed.Matches(key); !ok || err != nil {
			return "", missingValue{fmt.Errorf("%s does not allow the environment variable", param)}
		}
		return value, nil
	}, nil
}

// allowedPaths are the files and directories that a provider may read, with everything in them. If it
// is nil, all files are allowed.
type allowedPaths []string

func newAllowedPaths(params map[string]string) (out allowedPaths, err error) {
	const param = "allowed.paths"
	if params[param] == "" {
		return nil, nil
	}
	for path := range strings.SplitSeq(params[param], ",") {
		if path = filepath.Clean(path); !filepath.IsAbs(path) {
			return nil, fmt.Errorf("%s: the path %s is not absolute", param, path)
		}
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("%s: %w", param, err)
		}
		out = append(out, path)
	}
	return out, nil
}

// read returns the content of a regular file.
func (a allowedPaths) read(path string) ([]byte, error) {
	path = filepath.Clean(path)
	if a != nil && !a.contains(path) {
		return nil, missingValue{errors.New("allowed.paths does not allow the path")}
	}
	return configs.ReadRegularFile(path, maxFileSize)
}

func (a allowedPaths) contains(path string) bool {
	const separator = string(filepath.Separator)
	for _, allowed := range a {
		if path == allowed || strings.HasPrefix(path, strings.TrimSuffix(allowed, separator)+separator) {
			return true
		}
	}
	return false
}
