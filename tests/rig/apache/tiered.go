package apache

import (
	"os"
	"os/exec"
	"path/filepath"
)

// LocalTieredStorage fetches Kafka's own plugin for tiered storage in a folder, and returns the settings that make a
// broker use it. They work for the release Followed and for gregor. The jar is not in Libs, because it also has
// configuration files of Kafka's tests.
func (h Home) LocalTieredStorage(folder string) (map[string]string, error) {
	plugins := filepath.Join(string(h), "plugins")
	mark := filepath.Join(plugins, ".complete")
	if _, err := os.Stat(mark); err != nil {
		err := Download(func() *exec.Cmd {
			cmd := Maven(dependencyPlugin+":copy", "-DoutputDirectory="+plugins,
				"-Dartifact=org.apache.kafka:kafka-storage:"+Followed+":jar:test-fixtures")
			cmd.Dir = string(h)
			return cmd
		})
		if err == nil {
			err = os.WriteFile(mark, nil, 0o644)
		}
		if err != nil {
			return nil, err
		}
	}
	return map[string]string{
		"remote.log.storage.system.enable":          "true",
		"remote.log.storage.manager.class.name":     "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path":     filepath.Join(plugins, "*"),
		"rsm.config.dir":                            folder,
		"remote.log.metadata.manager.listener.name": "PLAINTEXT",

		"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions":     "3",
	}, nil
}
