package jobformat

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// EarlierOriginHeader has an Origin of a job that was a dead letter itself: the id, the time and the name, separated by
// spaces. It does not begin with LetterHeaders, so each further copy of the record keeps it.
const EarlierOriginHeader = "__dlq.origin"

// Origin is a topic from which the content of a dead letter comes.
type Origin struct {
	ID    ids.TopicID // zero if the letter lacks it
	Topic string      // the name at the time AtMs; empty if it is not known
	AtMs  int64       // since 1970
}

// AppendOrigins appends the origins of a record, which has none unless it is a dead letter. isCut is batch.Scanner.IsCut.
// If the scanner may have dropped a name, the result has an origin without a name.
func AppendOrigins(list []Origin, r *batch.Record, isCut bool) []Origin {
	awaitsID := false
	for _, h := range r.Headers {
		isWhole := !isCut || len(h.Value) < batch.CutFieldBytes
		switch string(h.Key) {
		case TopicHeader:
			list, awaitsID = append(list, Origin{AtMs: r.Timestamp}), true
			if isWhole {
				list[len(list)-1].Topic = string(h.Value)
			}
		case TopicIDHeader:
			if !awaitsID {
				list = append(list, Origin{})
			}
			list[len(list)-1].ID, awaitsID = parseID(string(h.Value)), false
		case EarlierOriginHeader:
			list, awaitsID = append(list, parseOrigin(string(h.Value), isWhole)), false
		}
	}
	if isCut && len(r.Headers) >= batch.CutHeaders {
		list = append(list, Origin{})
	}
	return list
}

// Header returns the EarlierOriginHeader with the origin.
func (o Origin) Header() batch.Header {
	return batch.Header{Key: []byte(EarlierOriginHeader), Value: fmt.Appendf(nil, "%s %d %s", o.ID, o.AtMs, o.Topic)}
}

func parseOrigin(value string, isWhole bool) Origin {
	id, rest, _ := strings.Cut(value, " ")
	at, topic, _ := strings.Cut(rest, " ")
	o := Origin{ID: parseID(id)}
	if ms, err := strconv.ParseInt(at, 10, 64); err == nil && isWhole {
		o.Topic, o.AtMs = topic, ms
	}
	return o
}

// parseID returns zero for an invalid id.
func parseID(text string) ids.TopicID {
	id, err := ids.ParseUUID(text)
	if err != nil {
		return ids.TopicID{}
	}
	return ids.TopicID(id)
}
