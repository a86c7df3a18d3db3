// Package remoteconfig turns the properties of a broker into the options of its remote storage. Brokers and commands must
// open the same store for the same file.
package remoteconfig

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/remote"
)

// Options returns the options of the remote storage that a configuration names.
func Options(v *configs.Values) remote.Options {
	o := remote.Options{URL: v.String(prop.GregorRemoteStorageURL), Class: v.String(prop.RemoteLogStorageManagerClassName),
		Plugin: map[string]string{}, Getenv: v.Environment().Get, CacheBytes: v.Long(prop.GregorRemoteStorageCacheBytes)}
	for key, value := range v.Props() {
		if key, ok := strings.CutPrefix(key, v.String(prop.RemoteLogStorageManagerImplPrefix)); ok {
			o.Plugin[key] = strings.TrimSpace(value)
		}
	}
	if v.IsSet(prop.RemoteLogReaderThreads) { // Kafka's default would slow a single cold reader
		o.Readers = int(v.Int(prop.RemoteLogReaderThreads))
	}
	return o
}
