package ids

import (
	"encoding/base64"
	"fmt"
	"io"
)

// UUID is an id of 16 bytes. As text it is unpadded URL-safe base64 with 22 characters, as in
// meta.properties.
type UUID [16]byte

// TopicID identifies a topic (KIP-516). A topic that is created again has another id.
type TopicID UUID

// DirectoryID identifies a log directory or a voter's metadata directory (KIP-853, KIP-858).
type DirectoryID UUID

// Directory ids with a special meaning (KIP-858). Ids up to 100 are reserved.
var (
	MigratingDir  = DirectoryID{}
	UnassignedDir = DirectoryID{15: 1}
	LostDir       = DirectoryID{15: 2}
)

// FullDir is the directory that gregor reports for a replica while its disk is full. No broker registers this
// directory, so Apache Kafka treats the replica as offline too. gregor also reports it for replicas of tiered topics.
var FullDir = DirectoryID([]byte("gregor:disk-full"))

func (u UUID) String() string        { return base64.RawURLEncoding.EncodeToString(u[:]) }
func (t TopicID) String() string     { return UUID(t).String() }
func (d DirectoryID) String() string { return UUID(d).String() }

// IsZero reports whether the id is unset.
func (u UUID) IsZero() bool        { return u == UUID{} }
func (t TopicID) IsZero() bool     { return t == TopicID{} }
func (d DirectoryID) IsZero() bool { return d == DirectoryID{} }

// ParseUUID parses the text form of a UUID.
func ParseUUID(s string) (UUID, error) {
	var u UUID
	if len(s) > 24 {
		return u, fmt.Errorf("uuid %.24q… is longer than 24 characters", s)
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil {
		return u, fmt.Errorf("uuid %q is not URL-safe base64: %w", s, err)
	}
	if len(b) != len(u) {
		return u, fmt.Errorf("uuid %q has %d bytes, not 16", s, len(b))
	}
	copy(u[:], b)
	return u, nil
}

// RandomUUID returns a random version-4 UUID. Like Kafka, it returns no reserved id, and no id whose
// text begins with a dash, which would look like a flag on a command line.
func RandomUUID(rnd io.Reader) (UUID, error) {
	for {
		var u UUID
		if _, err := io.ReadFull(rnd, u[:]); err != nil {
			return u, fmt.Errorf("random uuid: %w", err)
		}
		u[6] = u[6]&0x0f | 0x40
		u[8] = u[8]&0x3f | 0x80
		if u.String()[0] != '-' {
			return u, nil
		}
	}
}
