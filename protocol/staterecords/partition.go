package staterecords

import "unicode/utf16"

// PartitionFor returns the partition of a coordinator's topic that stores a group or another key. The parameter
// `count` is the number of partitions. The result is the absolute value of Java's String.hashCode
// modulo `count`. The smallest 32-bit integer has no positive counterpart: for this hash code the
// result is 0, as in Kafka. All brokers and many clients depend on this formula. If `count` is not
// positive, the result is 0.
func PartitionFor(group string, count int32) int32 {
	if count <= 0 {
		return 0
	}
	h := javaHash(group)
	if h == -1<<31 {
		return 0
	}
	if h < 0 {
		h = -h
	}
	return h % count
}

// javaHash is String.hashCode, which uses UTF-16 code units.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r < 0x10000 {
			h = 31*h + int32(r)
			continue
		}
		hi, lo := utf16.EncodeRune(r)
		h = 31*(31*h+int32(hi)) + int32(lo)
	}
	return h
}
