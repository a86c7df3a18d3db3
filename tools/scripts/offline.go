package scripts

import (
	"io"

	keys "github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Offline has the functions that need the server's packages, which this package must not import.
type Offline struct {
	// LoadNode reads properties as a node does, and returns the error with which it would refuse them.
	LoadNode func(props map[string]string) (Node, error)
	// DumpLog prints files like kafka-dump-log, and returns the number of those that have failed.
	DumpLog func(files []string, decoder string, o DumpOptions, out, stderr io.Writer) (failed int, _ error)
}

// Node is what the scripts need of a node's configuration.
type Node struct {
	ID                   ids.NodeID
	Controller           bool
	MetadataDir          string
	ControllerAdvertised []keys.Endpoint
}

// DumpOptions are the options of kafka-dump-log. dump.KafkaOptions describes them.
type DumpOptions struct {
	Records, Contents, SkipMetadata bool
	Key, Value                      func([]byte) string
	Escape                          func(string) string
	MaxBytes                        int64
	VerifyOnly, SanityOnly          bool
}
