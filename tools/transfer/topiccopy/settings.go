package topiccopy

import (
	"hash/fnv"
	"maps"
	"math"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// The mark of an unfinished copy is a value of delete.retention.ms, a setting that every broker has. The value is about 20 months,
// which hosted services still accept, and it keeps all tombstones. The range is so narrow that no round number is in it.
const (
	firstMark, marks = 51_840_000_001, 86_399_999
	// provisionalMessageBytes admits batches from before the source's limit was lowered.
	provisionalMessageBytes = 64 << 20
	// oldTimestampLimit is the key of Kafka before 3.6.
	oldTimestampLimit = "message.timestamp.difference.max.ms"
)

var markKey = prop.DeleteRetentionMs.Name()

// lateKeys are set only at the end, because they would reject old records, or keep a user from deleting an unfinished copy.
// errors.deadletterqueue.group.enable is not among them, because it keeps the copied letters private.
var lateKeys = []string{
	prop.ConfluentKeySchemaValidation.Name(), prop.ConfluentValueSchemaValidation.Name(), prop.GregorSchemaPayloadValidation.Name(),
	prop.GregorDeletionProtection.Name(),
}

func markOf(identity string) string {
	h := fnv.New64a()
	h.Write([]byte(identity))
	return strconv.FormatUint(firstMark+h.Sum64()%marks, 10)
}

func isUnfinished(own map[string]string) bool {
	mark, _ := strconv.ParseInt(own[markKey], 10, 64)
	return mark >= firstMark && mark < firstMark+marks && own[prop.MessageTimestampType.Name()] == "CreateTime"
}

// provisionalSettings returns the settings during the copy. With keepsAll, the brokers neither delete nor reject any record.
func provisionalSettings(final, defaults map[string]string, mark string, keepsAll bool) map[string]string {
	s := map[string]string{}
	maps.Copy(s, final)
	for _, key := range lateKeys {
		delete(s, key)
	}
	s[markKey], s[prop.MessageTimestampType.Name()] = mark, "CreateTime"
	for _, key := range []string{prop.MessageTimestampBeforeMaxMs.Name(), prop.MessageTimestampAfterMaxMs.Name(), oldTimestampLimit} {
		if _, exists := defaults[key]; exists {
			s[key] = strconv.FormatInt(math.MaxInt64, 10)
		}
	}
	if keepsAll {
		s[prop.CleanupPolicy.Name()], s[prop.RetentionMs.Name()], s[prop.RetentionBytes.Name()] = "delete", "-1", "-1"
		s[prop.MaxMessageBytes.Name()] = strconv.FormatInt(max(number(final, defaults, prop.MaxMessageBytes.Name()), provisionalMessageBytes), 10)
	}
	return s
}

// number returns the value that applies to a topic, or 0.
func number(own, defaults map[string]string, key string) int64 {
	text, isSet := own[key]
	if !isSet {
		text = defaults[key]
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
