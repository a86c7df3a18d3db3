package frame

import (
	"encoding/binary"
	"errors"
	"io"
)

// maxRelayed exceeds Kafka's default limit for a request, in bytes. The start of a TLS handshake reads as a larger size.
const maxRelayed = 200 << 20

// ErrNoFrame means that a stream announces a size that no Kafka message has.
var ErrNoFrame = errors.New("not a frame of Kafka's protocol")

// ReadWhole returns the next frame with its size prefix, for a proxy that forwards it. It allocates the announced size at once,
// so a node must not use it for its peers.
func ReadWhole(from io.Reader) ([]byte, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(from, prefix[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix[:])
	if size > maxRelayed {
		return nil, ErrNoFrame
	}
	raw := make([]byte, 4+size)
	copy(raw, prefix[:])
	_, err := io.ReadFull(from, raw[4:])
	return raw, err
}
