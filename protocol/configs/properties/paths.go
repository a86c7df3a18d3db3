package properties

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

var pathKey = lazyregexp.New(`(^|\.)log\.dirs?$|\.(location|file)$`)

// IsPathKey reports whether the value of a node's key is a path, also if the key has the prefix of a listener.
func IsPathKey(key string) bool { return pathKey.MatchString(key) }

// ReadNodeFile is ReadFile for a server.properties. If the file sets gregor.format.cluster.id, its relative paths begin
// at its own folder. Such a node would otherwise format new folders in each directory from which it is started.
func ReadNodeFile(path string) (map[string]string, error) {
	props, err := ReadFile(path)
	if err != nil || strings.TrimSpace(props[prop.GregorFormatClusterID.Name()]) == "" {
		return props, err
	}
	folder, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	if strings.Contains(folder, ",") {
		return nil, fmt.Errorf("%s has a comma in its path, which would separate log.dirs: move the node to another directory", folder)
	}
	for key, value := range props {
		if !IsPathKey(key) {
			continue
		}
		paths := []string{value}
		if key == prop.LogDirs.Name() || key == prop.LogDir.Name() {
			paths = strings.Split(value, ",")
		}
		for i, p := range paths {
			paths[i] = inFolder(folder, strings.TrimSpace(p))
		}
		props[key] = strings.Join(paths, ",")
	}
	return props, nil
}

// inFolder leaves placeholders unchanged, and also a leading ~, so that the node still warns of that mistake.
func inFolder(folder, path string) string {
	if path == "" || filepath.IsAbs(path) || strings.HasPrefix(path, "${") || strings.HasPrefix(path, "~") {
		return path
	}
	return filepath.Join(folder, path)
}
