package preview

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

const noLimit = math.MaxInt64

// mechanism is a way in which brokers delete records, or give them up.
type mechanism int

const (
	byAge mechanism = iota
	bySize
	byCompaction
	byTombstoneAge
	byLeavingTiers
	byUncleanElection
	byJobAge
	byLosingLetters
	byEndingQueue
)

// tightening is a mechanism that deletes more after an edit.
type tightening struct {
	mechanism
	// key is the edited setting that causes it.
	key string
	// limit is the new age in ms, or the new size in bytes. It is unknownLimit if the broker does not report it.
	limit int64
	// endsHolds means that records lose a protection from the retention by time, while that retention stays the same.
	endsHolds bool
}

const unknownLimit = -1

// keyNames are the keys that decide what is deleted. A broker has its own names for the defaults of topics.
type keyNames struct{ policy, ms, bytes, minLag, tombstoneMs string }

var (
	topicKeys = keyNames{prop.CleanupPolicy.Name(), prop.RetentionMs.Name(), prop.RetentionBytes.Name(),
		prop.MinCompactionLagMs.Name(), prop.DeleteRetentionMs.Name()}
	brokerKeys = keyNames{prop.LogCleanupPolicy.Name(), prop.LogRetentionMs.Name(), prop.LogRetentionBytes.Name(),
		prop.LogCleanerMinCompactionLagMs.Name(), prop.LogCleanerDeleteRetentionMs.Name()}

	tieringKey     = prop.RemoteStorageEnable.Name()
	uncleanKey     = prop.UncleanLeaderElectionEnable.Name()
	lettersKey     = prop.ErrorsDeadletterqueueGroupEnable.Name()
	letterTopicKey = prop.ErrorsDeadletterqueueTopicName.Name()
	jobAgeKey      = prop.GregorShareMaxAgeMs.Name()
	queueKey       = prop.GregorShareQueue.Name()
	holdKey        = prop.GregorRetentionHoldMs.Name()
	ignoredKey     = prop.GregorRetentionHoldIgnoredQueues.Name()
	arrivalKey     = prop.GregorRetentionFromArrival.Name()
)

func (k keyNames) list() []string { return []string{k.policy, k.ms, k.bytes, k.minLag, k.tombstoneMs} }

// canDelete reports whether some value of a key lets the brokers delete more. The local retention does not, because
// it deletes only segments that are in tiered storage.
func canDelete(key string) bool {
	return slices.Contains(slices.Concat(topicKeys.list(), brokerKeys.list(), []string{tieringKey, uncleanKey, lettersKey, letterTopicKey, jobAgeKey, suspensionKey,
		queueKey, holdKey, ignoredKey, arrivalKey, startPolicyKey, offsetLifeKey}), key)
}

// limitOf parses a retention. The broker has validated it.
func limitOf(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	if n < 0 {
		return noLimit
	}
	return n
}

// tightenings returns the mechanisms that delete more after an edit. It assumes the worst about unknown values.
func tightenings(c config.Comparison) []tightening {
	e := edited{c}
	var found []tightening
	switch c.Kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		limit := e.newLimit(jobAgeKey)
		wasOff := c.Before.Values[jobAgeKey] == "0"
		if _, isSet := c.Set[jobAgeKey]; isSet && limit != 0 && (wasOff || e.lowers(jobAgeKey)) { // the default is 0, which is off
			found = append(found, tightening{mechanism: byJobAge, key: jobAgeKey, limit: limit})
		}
		if next, _ := e.newValue(letterTopicKey); e.changes(letterTopicKey) && next == "" && c.Before.Values[letterTopicKey] != "" {
			found = append(found, tightening{mechanism: byLosingLetters, key: letterTopicKey})
		}
		if strings.EqualFold(c.Before.Values[queueKey], "true") && e.switchesTo(queueKey, false) {
			found = append(found, tightening{mechanism: byEndingQueue, key: queueKey})
		}
		return found
	case kmsg.ConfigResourceTypeBroker:
		found = e.logTightenings(brokerKeys)
	default:
		found = e.logTightenings(topicKeys)
	}
	if e.switchesTo(tieringKey, false) {
		found = append(found, tightening{mechanism: byLeavingTiers, key: tieringKey})
	}
	if e.switchesTo(uncleanKey, true) {
		found = append(found, tightening{mechanism: byUncleanElection, key: uncleanKey})
	}
	return found
}

type edited struct{ config.Comparison }

func (e edited) changes(key string) bool {
	_, isSet := e.Set[key]
	return isSet || slices.Contains(e.Remove, key)
}

// newValue also knows the values that the user has typed for a resource that cannot be read.
func (e edited) newValue(key string) (string, bool) {
	if value, isSet := e.Set[key]; isSet {
		return strings.TrimSpace(value), true
	}
	value, isKnown := e.After.Values[key]
	return value, isKnown
}

func (e edited) newLimit(key string) int64 {
	if value, isKnown := e.newValue(key); isKnown {
		return limitOf(value)
	}
	return unknownLimit
}

func (e edited) lowers(key string) bool {
	old, wasKnown := e.Before.Values[key]
	return e.changes(key) && e.newLimit(key) < noLimit && (!wasKnown || e.newLimit(key) < limitOf(old))
}

// switchesTo reports whether a boolean key may get a value that it does not have.
func (e edited) switchesTo(key string, to bool) bool {
	value, isKnown := e.newValue(key)
	wanted := strconv.FormatBool(to)
	return e.changes(key) && !strings.EqualFold(e.Before.Values[key], wanted) && (!isKnown || strings.EqualFold(value, wanted))
}

// policy reports whether a part of the cleanup policy may apply after the edit, and whether the edit may add it.
func (e edited) policy(key, part string) (applies, isAdded bool) {
	value, isKnown := e.newValue(key)
	applies = !isKnown || strings.Contains(value, part)
	isAdded = applies && e.changes(key) && !strings.Contains(e.Before.Values[key], part)
	return applies || e.Kind == kmsg.ConfigResourceTypeBroker, isAdded // a topic may have its own policy
}

// endedHolds returns the ways in which more records become subject to a retention by time, whose limit is in ms.
func (e edited) endedHolds(limit int64) (found []tightening) {
	if e.lowers(holdKey) {
		found = append(found, tightening{byAge, holdKey, max(limit, e.newLimit(holdKey)), true})
	}
	if e.setsRetentionOfLastRelease() {
		found = append(found, tightening{byAge, holdKey, limit, true})
	}
	if e.addsElement(ignoredKey) {
		found = append(found, tightening{byAge, ignoredKey, limit, true})
	}
	for _, key := range []string{lettersKey, arrivalKey} {
		if e.switchesTo(key, false) && e.Before.Values[holdKey] != "" { // Apache Kafka has neither protection
			found = append(found, tightening{byAge, key, limit, true})
		}
	}
	return found
}

// setsRetentionOfLastRelease is for a rolling upgrade: on such a broker, any retention that is set ends the holds.
func (e edited) setsRetentionOfLastRelease() bool {
	_, isGregor := e.Before.Values[prop.GregorFsyncEnable.Name()]
	_, knowsHolds := e.Before.Values[holdKey]
	return isGregor && !knowsHolds && (e.Set[topicKeys.ms] != "" || e.Set[brokerKeys.ms] != "")
}

// addsElement reports whether a list gets an element that it does not have.
func (e edited) addsElement(key string) bool {
	isSeparator := func(r rune) bool { return r == ',' || r == ' ' }
	old := strings.FieldsFunc(e.Before.Values[key], isSeparator)
	return slices.ContainsFunc(strings.FieldsFunc(e.Set[key], isSeparator), func(s string) bool { return !slices.Contains(old, s) })
}

func (e edited) logTightenings(k keyNames) (found []tightening) {
	deletes, addsDeletion := e.policy(k.policy, "delete")
	compacts, addsCompaction := e.policy(k.policy, "compact")
	add := func(m mechanism, cause, limitKey string) {
		found = append(found, tightening{mechanism: m, key: cause, limit: e.newLimit(limitKey)})
	}
	switch {
	case !deletes || e.newLimit(k.ms) == noLimit:
	case addsDeletion:
		add(byAge, k.policy, k.ms)
	case e.lowers(k.ms):
		add(byAge, k.ms, k.ms)
	}
	if deletes && e.newLimit(k.ms) != noLimit {
		found = append(found, e.endedHolds(e.newLimit(k.ms))...)
	}
	switch {
	case !deletes || e.newLimit(k.bytes) == noLimit:
	case addsDeletion:
		add(bySize, k.policy, k.bytes)
	case e.lowers(k.bytes):
		add(bySize, k.bytes, k.bytes)
	}
	switch {
	case addsCompaction:
		add(byCompaction, k.policy, k.minLag)
	case compacts && e.lowers(k.minLag):
		add(byCompaction, k.minLag, k.minLag)
	}
	if compacts && e.lowers(k.tombstoneMs) {
		add(byTombstoneAge, k.tombstoneMs, k.tombstoneMs)
	}
	return found
}
