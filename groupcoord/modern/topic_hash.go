package modern

import (
	"encoding/binary"
	"slices"
	"unicode/utf16"

	"github.com/zeebo/xxh3"
)

// The metadata hash shows whether the subscribed topics have changed since the last assignment. It is
// the 64-bit XXH3 of little-endian numbers:
//
//	group:  for each subscribed topic that exists, ordered by name: int64 hash of the topic
//	topic:  int8 0 | int64 first half of the id | int64 second half of the id | string name |
//	        int32 number of partitions | for each partition: int32 partition number |
//	        for each rack of the partition's replicas, in order: int32 length | string rack
//	string: the UTF-16 units | int32 number of units
//
// If no subscribed topic exists, the hash of the group is 0.

// Hash returns the hash of a group that subscribes to these topics.
func (u *Subscriptions) Hash(names *Set, img Image) int64 {
	var buf []byte
	for _, name := range names.names {
		h, known := u.hashes[name]
		if !known {
			t, exists := img.Topic(name)
			if !exists {
				continue
			}
			h = u.hashTopic(t, img)
			u.hashes[name] = h
		}
		buf = binary.LittleEndian.AppendUint64(buf, uint64(h))
	}
	if len(buf) == 0 {
		return 0
	}
	return int64(xxh3.Hash(buf))
}

func (u *Subscriptions) hashTopic(t Topic, img Image) int64 {
	buf := []byte{0}
	if u.HashRackOrder {
		buf[0] = 1 // groups get a new assignment when the setting changes
	}
	buf = binary.LittleEndian.AppendUint64(buf, binary.BigEndian.Uint64(t.ID[:8]))
	buf = binary.LittleEndian.AppendUint64(buf, binary.BigEndian.Uint64(t.ID[8:]))
	buf = appendChars(buf, t.Name)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(t.Partitions))
	for p := range t.Partitions {
		buf = binary.LittleEndian.AppendUint32(buf, uint32(p))
		racks := slices.Clone(img.Racks(t.Name, p))
		if !u.HashRackOrder {
			slices.Sort(racks)
		}
		for _, r := range racks {
			buf = binary.LittleEndian.AppendUint32(buf, uint32(len(utf16.Encode([]rune(r)))))
			buf = appendChars(buf, r)
		}
	}
	return int64(xxh3.Hash(buf))
}

func appendChars(buf []byte, s string) []byte {
	units := utf16.Encode([]rune(s))
	for _, u := range units {
		buf = binary.LittleEndian.AppendUint16(buf, u)
	}
	return binary.LittleEndian.AppendUint32(buf, uint32(len(units)))
}

// TopicsChanged forgets the hashes of topics that were created, changed or deleted.
func (u *Subscriptions) TopicsChanged(names []string) {
	for _, name := range names {
		delete(u.hashes, name)
	}
}
