package transfer

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
)

// timestampDifference is the key that Kafka 3.6 has split in two, and Kafka 4 has dropped (KIP-937).
const timestampDifference = "message.timestamp.difference.max.ms"

var longest = strconv.FormatInt(math.MaxInt64, 10)

// renamedKeys has the keys of Redpanda that gregor has under another name.
var renamedKeys = map[string]string{
	"redpanda.key.schema.id.validation":    prop.ConfluentKeySchemaValidation.Name(),
	"redpanda.value.schema.id.validation":  prop.ConfluentValueSchemaValidation.Name(),
	"redpanda.key.subject.name.strategy":   prop.ConfluentKeySubjectNameStrategy.Name(),
	"redpanda.value.subject.name.strategy": prop.ConfluentValueSubjectNameStrategy.Name(),
}

// minimums has the lower bounds that were lower before Kafka 4.
var minimums = map[string]int64{
	prop.SegmentBytes.Name(): 1 << 20, prop.SegmentIndexBytes.Name(): 4, prop.FlushMessages.Name(): 1,
}

// keepingValues replace an invalid value where the default would delete records that the source may keep.
var keepingValues = map[string]string{
	prop.CleanupPolicy.Name(): "", prop.RetentionMs.Name(): "-1", prop.RetentionBytes.Name(): "-1",
	prop.DeleteRetentionMs.Name(): longest,
}

// translation is the state of one call of Translate.
type translation struct {
	Destination
	settings map[string]string
	notes    []string
}

// Translate returns the own settings for the copy of a topic, in the spelling in which brokers describe them. Each note is
// a sentence about a setting that is changed or dropped. Equal arguments give equal results.
func (d Destination) Translate(s Settings) (settings map[string]string, notes []string) {
	t := translation{Destination: d, settings: map[string]string{}}
	maps.Copy(t.settings, s.Inherited)
	maps.DeleteFunc(t.settings, d.hasSaferDefault)
	maps.Copy(t.settings, s.Own)
	delete(t.settings, prop.GregorMirrorSource.Name())
	t.splitTimestampDifference(s.Own)
	t.rename()
	for _, key := range slices.Sorted(maps.Keys(t.settings)) {
		t.check(key, t.settings[key])
	}
	t.fitTiers()
	t.fitCompactionLag()
	for key := range s.Inherited {
		if _, isOwn := s.Own[key]; !isOwn {
			t.dropIfDefault(key)
		}
	}
	return t.settings, t.notes
}

// hasSaferDefault reports whether the destination's default protects records better than a default of the source's brokers.
func (d Destination) hasSaferDefault(key, value string) bool {
	switch key {
	case prop.MinInsyncReplicas.Name():
		source, _ := strconv.Atoi(value)
		destination, _ := strconv.Atoi(d.Defaults[key])
		return destination > source
	case prop.UncleanLeaderElectionEnable.Name():
		return value == "true" && d.Defaults[key] == "false"
	}
	return false
}

// OtherDefaults returns a sentence for each default of the source's brokers that a copy with the given own settings does not get.
func (d Destination) OtherDefaults(source Settings, own map[string]string) (notes []string) {
	compare := func(key, value string) {
		usual, isKnown := d.Defaults[key]
		_, isSet := own[key]
		if isKnown && !isSet && usual != value {
			notes = append(notes, human.Text(fmt.Sprintf("The source's brokers have %s=%s, and copies get the destination's default %s.",
				key, value, cmp.Or(usual, `""`))))
		}
	}
	for key, value := range source.Inherited {
		compare(key, value)
	}
	for key, value := range source.Tuning {
		compare(key, value)
	}
	slices.Sort(notes)
	return notes
}

func (t *translation) note(format string, args ...any) {
	t.notes = append(t.notes, human.Text(fmt.Sprintf(format, args...)))
}

func (t *translation) replace(key, value, reason string) {
	t.note("%s=%s becomes %s, because %s.", key, t.value(key), cmp.Or(value, "empty"), reason)
	t.settings[key] = value
}

func (t *translation) drop(key, reason string) {
	t.note("%s is dropped, because %s.", key, reason)
	delete(t.settings, key)
}

func (t *translation) dropIfDefault(key string) {
	usual, isKnown := t.Defaults[key]
	if def, exists := configs.Lookup(configs.Topic, key); !isKnown && exists && def.Internal && def.Default != nil {
		usual, isKnown = *def.Default, true // the response to CreateTopics leaves out such a default
	}
	if isKnown && t.settings[key] == usual {
		delete(t.settings, key)
	}
}

// value returns the value that applies to the copy.
func (t *translation) value(key string) string {
	if value, isSet := t.settings[key]; isSet {
		return value
	}
	return t.Defaults[key]
}

func (t *translation) number(key prop.Long) (int64, bool) {
	n, err := strconv.ParseInt(t.value(key.Name()), 10, 64)
	return n, err == nil
}

// splitTimestampDifference follows Kafka 3.6 to 3.9, where the old key applies unless a new one has a limit.
func (t *translation) splitTimestampDifference(own map[string]string) {
	limit, isSet := t.settings[timestampDifference]
	if !isSet {
		return
	}
	delete(t.settings, timestampDifference)
	before, after := prop.MessageTimestampBeforeMaxMs.Name(), prop.MessageTimestampAfterMaxMs.Name()
	for _, key := range []string{before, after} {
		if value, has := t.settings[key]; !has || value == longest {
			t.settings[key] = limit
			t.dropIfDefault(key)
		}
	}
	if _, isOwn := own[timestampDifference]; isOwn || limit != longest {
		t.note("%s is replaced by %s and %s, as in Kafka 4.", timestampDifference, before, after)
	}
}

func (t *translation) rename() {
	for _, old := range slices.Sorted(maps.Keys(renamedKeys)) {
		value, isSet := t.settings[old]
		if !isSet {
			continue
		}
		if strings.HasSuffix(old, ".strategy") && !strings.Contains(value, ".") {
			value = strings.TrimSuffix(configs.TopicNameStrategy, "TopicNameStrategy") + value
		}
		delete(t.settings, old)
		t.settings[renamedKeys[old]] = value
		t.note("%s is replaced by %s.", old, renamedKeys[old])
	}
}

// check leaves a setting only with a value that the controller accepts.
func (t *translation) check(key, value string) {
	def, isKnown := configs.Lookup(configs.Topic, key)
	switch {
	case key == "message.format.version" || key == "message.downconversion.enable":
		t.drop(key, "records always have format 2, as in Kafka 4")
	case strings.HasSuffix(key, ".throttled.replicas"):
		t.drop(key, "it names brokers of the other cluster")
	case !isKnown:
		t.drop(key, "gregor has no such setting")
	default:
		t.checkValue(def, value)
	}
}

func (t *translation) checkValue(def *configs.Def, value string) {
	parsed, err := def.Parse(value)
	if err == nil {
		t.settings[def.Name] = configs.Format(parsed)
		return
	}
	n, _ := strconv.ParseInt(value, 10, 64)
	if least, has := minimums[def.Name]; has && n < least {
		t.replace(def.Name, strconv.FormatInt(least, 10), "Kafka 4 allows no less")
	} else if keeping, has := keepingValues[def.Name]; has {
		t.replace(def.Name, keeping, "gregor does not allow that value, and this one deletes nothing")
	} else {
		t.drop(def.Name, "gregor does not allow the value "+value)
	}
}

// fitTiers keeps the settings of tiered storage only if the copy can use it.
func (t *translation) fitTiers() {
	isCompacted := strings.Contains(t.value(prop.CleanupPolicy.Name()), "compact")
	if t.HasStore && !isCompacted && t.settings[prop.RemoteLogCopyDisable.Name()] != "true" {
		t.fitLocalRetention(prop.LocalRetentionMs, prop.RetentionMs)
		t.fitLocalRetention(prop.LocalRetentionBytes, prop.RetentionBytes)
		return
	}
	if tiered.IsTiered(t.settings) {
		t.note("The copy gets no tiered storage, so the brokers' disks need room for all its records.")
	}
	maps.DeleteFunc(t.settings, func(key, _ string) bool { return IsTierSetting(key) })
}

// IsTierSetting reports whether a key of a topic belongs to tiered storage.
func IsTierSetting(key string) bool {
	return strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// fitLocalRetention is for a destination whose default is longer than the topic's whole retention.
func (t *translation) fitLocalRetention(localKey, totalKey prop.Long) {
	local, _ := t.number(localKey)
	total, isKnown := t.number(totalKey)
	exceeds := isKnown && total >= 0 && (local == -1 || local > total)
	if exceeds && tiered.IsTiered(t.settings) {
		t.replace(localKey.Name(), "-2", "it must not exceed "+totalKey.Name())
	}
}

func (t *translation) fitCompactionLag() {
	least, _ := t.number(prop.MinCompactionLagMs)
	if most, isKnown := t.number(prop.MaxCompactionLagMs); isKnown && most < least {
		t.replace(prop.MaxCompactionLagMs.Name(), strconv.FormatInt(least, 10), "it must not be below "+prop.MinCompactionLagMs.Name())
	}
}

// KeepLettersPrivate changes the settings of a copy if its readers would otherwise get dead letters without READ on their jobs.
// It must follow all settings from a user or an existing topic. `source` has the own settings of the original.
func KeepLettersPrivate(source, settings map[string]string) {
	if image.KeepsLettersPrivate(source) && !image.KeepsLettersPrivate(settings) {
		settings[prop.GregorDeadLettersPrivate.Name()] = "true"
	}
}
