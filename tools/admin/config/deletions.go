package config

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// limitsRecords reports whether a key is an age or a size at which the brokers delete records, or give them up.
var limitsRecords = lazyregexp.New(`retention\.(ms|minutes|hours|bytes)$|min\.compaction\.lag\.ms$|undelete\.ms$|share\.max\.age\.ms$`).MatchString

// allowsDeletion reports whether the value true of a key lets the brokers delete records.
var allowsDeletion = lazyregexp.New(`delete\.on\.disable$|^unclean\..*enable$`).MatchString

// CanDeleteRecords reports whether a new value can make the brokers delete records that they keep today. A value is nil
// if it is not known.
func CanDeleteRecords(old Entry, next *string) bool {
	key := old.Key
	isPolicy, isTiering := strings.HasSuffix(key, "cleanup.policy"), key == "remote.storage.enable"
	switch {
	case !limitsRecords(key) && !allowsDeletion(key) && !isPolicy && !isTiering:
		return false
	case next == nil:
		return true
	case limitsRecords(key):
		return isLowerLimit(key, old.Value, *next)
	case isPolicy:
		return addsPolicy(old.Value, *next)
	}
	isUnchanged := old.Value != nil && strings.EqualFold(*old.Value, *next)
	deletingValue := strconv.FormatBool(!isTiering)
	return !isUnchanged && strings.EqualFold(*next, deletingValue)
}

func isLowerLimit(key string, old *string, next string) bool {
	if strings.Contains(key, "local.retention.") { // a local segment is deleted only after its upload
		return false
	}
	limit := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // the broker refuses other texts
		if n < 0 || n == 0 && strings.HasSuffix(key, "max.age.ms") {
			return math.MaxInt64
		}
		return n
	}
	if old == nil {
		return limit(next) < math.MaxInt64
	}
	return limit(next) < limit(*old)
}

func addsPolicy(old *string, next string) bool {
	return slices.ContainsFunc([]string{"compact", "delete"}, func(policy string) bool {
		had := old != nil && strings.Contains(*old, policy)
		return !had && strings.Contains(next, policy)
	})
}

// DeletingKeys returns the keys whose change can make the brokers delete records. It assumes the worst about values that
// the user may not read.
func DeletingKeys(ctx context.Context, cl kmsg.Requestor, of Resource, set map[string]string, remove []string) []string {
	entries, _ := Describe(ctx, cl, of, true)
	entryOf := func(key string) Entry {
		if i := slices.IndexFunc(entries, func(e Entry) bool { return e.Key == key }); i >= 0 {
			return entries[i]
		}
		return Entry{Key: key}
	}
	var keys []string
	for _, key := range slices.Sorted(maps.Keys(set)) {
		if CanDeleteRecords(entryOf(key), new(set[key])) {
			keys = append(keys, key)
		}
	}
	for _, key := range remove {
		if old := entryOf(key); CanDeleteRecords(old, old.valueAfterRemoval(of)) {
			keys = append(keys, key)
		}
	}
	return keys
}

// valueAfterRemoval returns the value that applies without the resource's own, or nil if it is not known.
func (e Entry) valueAfterRemoval(of Resource) *string {
	hasOwnValue := strings.HasPrefix(e.Source, "DYNAMIC_") && (of.Kind != kmsg.ConfigResourceTypeTopic || e.Source == "DYNAMIC_TOPIC_CONFIG")
	if !hasOwnValue {
		return e.Value
	}
	inherited, _ := e.Inherited()
	return inherited.InMilliseconds()
}

// Inherited returns the synonym that applies when the value from e.Source is removed, if the broker names one.
func (e Entry) Inherited() (Synonym, bool) {
	for _, s := range e.Synonyms {
		if s.Source != e.Source {
			return s, true
		}
	}
	return Synonym{}, false
}

// InMilliseconds converts a value in hours or minutes, because log.retention.hours is a synonym of retention.ms.
func (s Synonym) InMilliseconds() *string {
	factor := configs.UnitFactor(s.Key)
	if factor == 1 || s.Value == nil {
		return s.Value
	}
	n, _ := strconv.ParseInt(*s.Value, 10, 64) // the broker has checked it
	return new(strconv.FormatInt(n*factor, 10))
}
