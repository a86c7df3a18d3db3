package mirror

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// origin is the value of gregor.mirror.source: "CLUSTER/TOPIC", with the ids of the source. While a command changes the
// topic's role, a blank and a step follow, so that the brokers refuse every mirror.
//
// A topic that was open gets ".ERA" after the ids, which is the time of its closing in ms. So the late requests and the
// reports from an earlier time as a copy do not count.
type origin struct {
	cluster, topic, step string
	era                  int64
}

// The steps of an origin. A promotion adds a random word, so that only the latest command can finish it.
const (
	promoting = "promoting"
	demoting  = "demoting"
	replacing = "replacing"
)

func originOf(cluster string, topic [16]byte) origin {
	if topic == [16]byte{} { // Kafka before 2.8
		return origin{cluster: cluster}
	}
	return origin{cluster: cluster, topic: ids.TopicID(topic).String()}
}

// parseOrigin returns false for a topic that is open, or that something else has closed.
func parseOrigin(value string) (o origin, ok bool) {
	value, o.step, _ = strings.Cut(value, " ")
	slash := strings.LastIndex(value, "/")
	if slash < 0 {
		return origin{}, false
	}
	topic, era, _ := strings.Cut(value[slash+1:], ".")
	o.cluster, o.topic = value[:slash], topic
	o.era, _ = strconv.ParseInt(era, 10, 64) // 0 without one
	return o, true
}

func (o origin) String() string {
	text := o.cluster + "/" + o.topic
	if o.era != 0 {
		text += "." + strconv.FormatInt(o.era, 10)
	}
	return strings.TrimSpace(text + " " + o.step)
}

func (o origin) during(step string) origin { return origin{o.cluster, o.topic, step, o.era} }

// after returns the origin with a new era, which is later than another whatever the clocks say.
func (o origin) after(era int64, now time.Time) origin {
	o.era = max(now.UnixMilli(), era+1)
	return o
}

// isSameTopic accepts a missing topic id, because an upgrade of Kafka gives ids to old topics.
func (o origin) isSameTopic(other origin) bool {
	return o.cluster == other.cluster && (o.topic == other.topic || o.topic == "" || other.topic == "")
}

func newPromotion() string { return promoting + "-" + rand.Text()[:8] }

// newCopyID returns the id for a copy: 4 random bytes, the time, and a fingerprint of its source. So a promoted topic
// can still be told from one that only has the same name.
func newCopyID(sourceCluster, name string, now time.Time) (ids.TopicID, error) {
	id, err := ids.RandomUUID(rand.Reader)
	binary.BigEndian.PutUint32(id[4:], uint32(now.Unix()))
	copy(id[8:], fingerprint(sourceCluster, name))
	return ids.TopicID(id), err
}

func fingerprint(sourceCluster, name string) []byte {
	sum := sha256.Sum256([]byte("mirror/" + sourceCluster + "/" + name))
	return sum[:8]
}

// beganAsCopy reports whether a mirror of a cluster has created a topic, and when.
func beganAsCopy(id [16]byte, sourceCluster, name string) (created time.Time, ok bool) {
	if !bytes.Equal(id[8:], fingerprint(sourceCluster, name)) {
		return time.Time{}, false
	}
	return time.Unix(int64(binary.BigEndian.Uint32(id[4:])), 0), true
}
