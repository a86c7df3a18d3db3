package apache

import (
	"os"
	"os/exec"
	"path/filepath"
)

// JMXExporter returns the jar of Prometheus' agent in a version, which it fetches into the folder cache once.
func JMXExporter(cache, version string) (string, error) {
	dir := filepath.Join(cache, "jmx-exporter-"+version)
	jar, mark := filepath.Join(dir, "jmx_prometheus_javaagent-"+version+".jar"), filepath.Join(dir, ".complete")
	if _, err := os.Stat(mark); err == nil {
		return jar, nil
	}
	err := Download(func() *exec.Cmd {
		cmd := Maven(dependencyPlugin+":copy", "-DoutputDirectory="+dir,
			"-Dartifact=io.prometheus.jmx:jmx_prometheus_javaagent:"+version)
		cmd.Dir = cache
		return cmd
	})
	if err != nil {
		return "", err
	}
	return jar, os.WriteFile(mark, nil, 0o644)
}
