package extensions

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// AllLettersTag of a Fetch request asks for TOPIC_AUTHORIZATION_FAILED in place of a dead letter whose job the client may not read.
// Without it, the broker leaves such letters out, and a copy of the topic would seem complete.
const AllLettersTag Flag = 1_000_370

// QueueLettersPrefix begins the name of each topic that belongs to a group. The rest of the name identifies the group.
const QueueLettersPrefix = "dlq.queue."

// byteEscape and two hexadecimal digits stand for one byte of a group's name.
const byteEscape = "--"

const maxTopicNameLength = 249

// QueueLetterTopic returns the default dead-letter topic of a group. If the name would be too long, a hash replaces its end.
func QueueLetterTopic(group string) string {
	name := []byte(QueueLettersPrefix)
	for i, c := range []byte(group) {
		isLegal := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '_' || c == '-'
		if isLegal && !strings.HasPrefix(group[i:], byteEscape) {
			name = append(name, c)
		} else {
			name = fmt.Appendf(name, "%s%02x", byteEscape, c)
		}
	}
	if len(name) <= maxTopicNameLength {
		return string(name)
	}
	sum := sha256.Sum256([]byte(group))
	suffix := fmt.Sprintf(".%x", sum[:8])
	return string(name[:maxTopicNameLength-len(suffix)]) + suffix
}

// IsQueueLetterTopic reports whether a topic belongs to a group.
func IsQueueLetterTopic(topic string) bool {
	return len(topic) > len(QueueLettersPrefix) && strings.HasPrefix(topic, QueueLettersPrefix)
}

// GroupOfLetterTopic is the inverse of QueueLetterTopic, and returns "" for other topics. For a name with a hash, only the
// beginning of the result is right, which is enough for the ACLs of prefixes.
func GroupOfLetterTopic(topic string) string {
	rest, belongs := strings.CutPrefix(topic, QueueLettersPrefix)
	if !belongs {
		return ""
	}
	if !strings.Contains(rest, byteEscape) {
		return rest
	}
	var group []byte
	for rest != "" {
		digits, isEscape := strings.CutPrefix(rest, byteEscape)
		decoded, _ := hex.DecodeString(digits[:min(2, len(digits))]) // it is empty after an error
		if isEscape && len(decoded) == 1 {
			group, rest = append(group, decoded[0]), digits[2:]
		} else {
			group, rest = append(group, rest[0]), rest[1:]
		}
	}
	return string(group)
}
