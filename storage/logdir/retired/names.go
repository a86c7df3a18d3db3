package retired

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The folder of a partition that is not in use is named <topic>-<partition>.<token><suffix>, as in Apache Kafka. The
// token has 32 random hex digits.
const (
	// InUse stands for a folder without token and suffix.
	InUse = ""
	// DeleteSuffix marks the trash, which any server removes, and the replicas that wait for an undelete.
	DeleteSuffix = "-delete"
	// StraySuffix marks a folder that no server removes for its name.
	StraySuffix = "-stray"
	// FutureSuffix marks the incomplete copy for a move to another log directory.
	FutureSuffix = "-future"
)

const (
	tokenLength = 32
	// maxName is the longest file name that every file system allows, in bytes.
	maxName = 255
	// waitingPrefix begins the token of a replica that waits. It tells such a folder from the trash if the list of
	// waiting replicas is lost.
	waitingPrefix = "de1e7ed0"
)

// Token returns the token for some random bytes.
func Token(random [16]byte) string { return hex.EncodeToString(random[:]) }

// WaitingToken turns a token into that of a replica that waits.
func WaitingToken(token string) string { return waitingPrefix + token[len(waitingPrefix):] }

// Name returns the name of a folder. A long topic is truncated, as in Kafka.
func Name(tp ids.TopicPartition, token, suffix string) string {
	tail := "-" + strconv.Itoa(int(tp.Partition)) + "." + token + suffix
	return tp.Topic[:min(len(tp.Topic), maxName-len(tail))] + tail
}

// FutureName is Name with the whole topic, because the next start must know the topic of a copy.
func FutureName(tp ids.TopicPartition, token string) string {
	return tp.String() + "." + token + FutureSuffix
}

// FutureNameFits reports whether the FutureName of a partition is short enough for the file system.
func FutureNameFits(tp ids.TopicPartition) bool {
	return len(tp.String())+1+tokenLength+len(FutureSuffix) <= maxName
}

// CutSuffix splits any of the suffixes from a name or a path.
func CutSuffix(name string) (rest, suffix string) {
	for _, suffix := range []string{DeleteSuffix, StraySuffix, FutureSuffix} {
		if rest, found := strings.CutSuffix(name, suffix); found {
			return rest, suffix
		}
	}
	return name, InUse
}

// ParseName splits the name of a partition's folder, and reports whether it is one. The topic of a deleted or stray
// folder may be truncated.
func ParseName(name string) (tp ids.TopicPartition, suffix string, ok bool) {
	if rest, found := CutSuffix(name); found != InUse {
		if dot := strings.LastIndexByte(rest, '.'); dot > 0 && len(rest)-dot == 1+tokenLength {
			name, suffix = rest[:dot], found
		}
	}
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 {
		return tp, "", false
	}
	n, err := strconv.ParseInt(name[dash+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[dash+1:] {
		return tp, "", false
	}
	return ids.TopicPartition{Topic: name[:dash], Partition: int32(n)}, suffix, true
}

// TokenOf returns the token in a name or a path that has a suffix.
func TokenOf(name string) string {
	rest, _ := CutSuffix(name)
	return rest[len(rest)-tokenLength:]
}

// Renamed replaces the token and the suffix of a name or a path.
func Renamed(name, token, suffix string) string {
	rest, _ := CutSuffix(name)
	return rest[:len(rest)-tokenLength] + token + suffix
}
