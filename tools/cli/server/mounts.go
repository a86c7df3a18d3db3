package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// mounts has the type of the file system for each mount point.
type mounts map[string]string

// readMounts returns no mounts on other systems than Linux.
func readMounts() mounts {
	text, err := os.ReadFile("/proc/self/mounts")
	if errors.Is(err, os.ErrPermission) {
		fallback.Record("data outside of a container's volumes gets no warning", err,
			"Let the node read this file, and restart")
	}
	m := mounts{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 2 {
			m[strings.ReplaceAll(fields[1], `\040`, " ")] = fields[2]
		}
	}
	return m
}

func (m mounts) has(path string) bool { return m[path] != "" }

// inContainerLayer reports whether a path is in the file system that is removed together with a container.
func (m mounts) inContainerLayer(path string) bool {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	for !m.has(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path == "/" && strings.Contains(m[path], "overlay")
}

// containerWarnings returns the mistakes with which a container looks healthy.
func (m mounts) containerWarnings(cfg *config.Node) (out []string) {
	if !m.inContainerLayer("/") {
		return nil
	}
	for _, dir := range cfg.AllDirs() {
		if m.inContainerLayer(dir) {
			out = append(out, fmt.Sprintf("%s is not on a volume, so its data is lost when the container is removed: mount a volume there, or correct KAFKA_LOG_DIRS", dir))
		}
	}
	if cfg.Broker && !slices.ContainsFunc(cfg.Listeners, func(e configs.Endpoint) bool { return !configs.IsLoopback(e.Host) }) {
		out = append(out, "The broker listens only on loopback, which a published port does not reach: for clients outside of the container, leave out the host in KAFKA_LISTENERS")
	}
	return out
}
