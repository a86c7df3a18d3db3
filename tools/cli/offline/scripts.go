package offline

import (
	"io"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/cli/dump"
	"github.com/gregorbroker/gregor/tools/scripts"
)

// ForScripts returns what Kafka's scripts need of the server's packages.
func ForScripts() scripts.Offline {
	return scripts.Offline{
		LoadNode: func(props map[string]string) (scripts.Node, error) {
			n, err := config.Load(props)
			if err != nil {
				return scripts.Node{}, err
			}
			return scripts.Node{ID: n.ID, Controller: n.Controller, MetadataDir: n.MetadataDir, ControllerAdvertised: n.ControllerAdvertised}, nil
		},
		DumpLog: func(files []string, decoder string, o scripts.DumpOptions, out, stderr io.Writer) (int, error) {
			return dump.AsKafka(vfs.OS, files, dump.Decoder(decoder), dump.KafkaOptions(o), out, stderr)
		},
	}
}
