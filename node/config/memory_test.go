package config

import (
	"maps"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

func TestFitInto(t *testing.T) {
	for name, c := range map[string]struct {
		memory, requestBytes int64
		props                map[string]string
		lowered              []string
	}{
		"little memory": {128 << 20, 16 << 20, nil,
			[]string{"socket.request.max.bytes=33554432", "log.cleaner.dedupe.buffer.size=16777216", "replica.fetch.response.max.bytes=2097152"}},
		"enough memory": {1 << 30, 128 << 20, nil, nil},
		"properties that are set": {128 << 20, -1, map[string]string{"queued.max.request.bytes": "-1", "socket.request.max.bytes": "104857600", "log.cleaner.dedupe.buffer.size": "99000000"},
			[]string{"replica.fetch.response.max.bytes=2097152"}},
	} {
		props := combined()
		maps.Copy(props, c.props)
		n, err := Load(props)
		if err != nil {
			t.Fatal(err)
		}
		lowered, err := n.FitInto(c.memory)
		if err != nil || !slices.Equal(lowered, c.lowered) || n.RequestBytes != c.requestBytes {
			t.Errorf("%s: lowered %v, %d bytes for requests, %v", name, lowered, n.RequestBytes, err)
		}
		if want := min(c.memory/64, 10<<20); int64(n.Values.Int(prop.ReplicaFetchResponseMaxBytes)) != want {
			t.Errorf("%s: followers fetch %d bytes, want %d", name, n.Values.Int(prop.ReplicaFetchResponseMaxBytes), want)
		}
	}
}
