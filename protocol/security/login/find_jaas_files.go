package login

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// findJAASFiles returns the paths of the JAAS files that Java would read:
//
//  1. the file in the system property java.security.auth.login.config; after a second =, only this file;
//  2. the files in the security properties login.config.url.1, .2 and so on;
//  3. ~/.java.login.config, if no property names a file.
func findJAASFiles(system map[string]string) (paths []string, err error) {
	const property = "java.security.auth.login.config"
	security := SecurityProperties(system)
	if value := strings.Trim(system[property], `"'`); value != "" && strings.EqualFold(security["policy.allowSystemProperty"], "true") {
		location, only := strings.CutPrefix(value, "=")
		path, err := pathOfLocation(location, system)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", property, err)
		}
		if paths = append(paths, path); only {
			return paths, nil
		}
	}
	for n := 1; ; n++ {
		key := fmt.Sprint("login.config.url.", n)
		if security[key] == "" {
			break
		}
		path, err := pathOfLocation(security[key], system)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		paths = append(paths, path)
	}
	if own := filepath.Join(system["user.home"], ".java.login.config"); paths == nil && system["user.home"] != "" && exists(own) {
		return []string{own}, nil
	}
	return paths, nil
}

// SecurityProperties returns Java's security properties. They are in the file java.security of $JAVA_HOME, and
// in the file that the system property java.security.properties names. Files that cannot be read are ignored.
func SecurityProperties(system map[string]string) map[string]string {
	out := map[string]string{"policy.allowSystemProperty": "true", "security.overridePropertiesFile": "true"} // as in every JDK
	if home := system["java.home"]; home != "" {
		standard, _ := properties.ReadFile(filepath.Join(home, "conf", "security", "java.security"))
		maps.Copy(out, standard)
	}
	location, only := strings.CutPrefix(system["java.security.properties"], "=")
	path, err := pathOfLocation(location, system)
	if err != nil || !strings.EqualFold(out["security.overridePropertiesFile"], "true") {
		return out
	}
	extra, err := properties.ReadFile(path)
	if err == nil && only {
		return extra
	}
	maps.Copy(out, extra)
	return out
}

// pathOfLocation returns the path for a path or a file: URL, either of which may refer to system properties.
func pathOfLocation(location string, system map[string]string) (string, error) {
	location, complete := expandProperties(location, system)
	if !complete {
		return "", errors.New("the value refers to a system property that is not set: add -Dname=value to KAFKA_OPTS")
	}
	path, isURL := strings.CutPrefix(location, "file:")
	switch {
	case !isURL && strings.Contains(location, "://"):
		return "", errors.New("gregor reads only files: copy the content to a file, and name it with a file: URL")
	case !isURL:
		return path, nil
	}
	path = textfile.PathOfURL(strings.TrimPrefix(path, "//localhost"))
	if decoded, err := url.PathUnescape(path); err == nil && exists(decoded) {
		return decoded, nil
	}
	return path, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
