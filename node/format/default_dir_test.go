package format

import (
	"maps"
	"testing"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestRequireLogDirs(t *testing.T) {
	controller := map[string]string{"process.roles": "controller", "listeners": "C://localhost:9093", "metadata.log.dir": "/metadata"}
	for name, test := range map[string]struct {
		settings               map[string]string
		isFormatted, isRefused bool
	}{
		"nothing set":             {isRefused: true},
		"only the metadata":       {settings: map[string]string{"metadata.log.dir": "/metadata"}, isRefused: true},
		"an existing node":        {isFormatted: true},
		"log.dir":                 {settings: map[string]string{"log.dir": "/data"}},
		"the default, on purpose": {settings: map[string]string{"log.dirs": "/tmp/kafka-logs"}},
		"a controller":            {settings: controller},
	} {
		props := map[string]string{"node.id": "1", "process.roles": "broker,controller", "controller.listener.names": "C",
			"listeners": "PLAINTEXT://localhost:9092,C://localhost:9093", "controller.quorum.voters": "1@localhost:9093"}
		maps.Copy(props, test.settings)
		n, err := config.Load(props)
		disk := vfs.NewMem()
		if err == nil && test.isFormatted {
			err = Empty(disk, n, cluster, nil)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := RequireLogDirs(disk, n); (err != nil) != test.isRefused {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
